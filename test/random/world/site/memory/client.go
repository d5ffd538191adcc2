package memory

import (
	"context"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/memlog"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// The errors have the classes that the store on Postgres gives to a broken connection.
var (
	errBroken  = fmt.Errorf("%w: %w", store.ErrUnavailable, io.ErrUnexpectedEOF)
	errUnknown = fmt.Errorf("commit: %w: %w", store.ErrUnknownOutcome, io.ErrUnexpectedEOF)
)

// client is a store as one process sees it. Each method that would need a server goes through send. Watches don't, so an outage
// shows only at the next call.
type client struct {
	roles.FenceHandle
	namespace string        // of the records that it takes
	store     *memory.Store // not embedded, so that no method can bypass the client
	log       *memlog.Client
	timeline  *atomic.Int32
	killed    chan struct{}
	lost      atomic.Int64 // answers

	mu             sync.Mutex // never held during a call
	away           bool
	breaks         int // how often all connections have broken
	open           map[*transaction]bool
	calls          int // that were sent
	killAt, loseAt int // numbers of calls
	killsBefore    bool
}

// send runs a call, unless a fault prevents that. It returns lost if the call was sent and no answer has come. As on a server, a
// call that waits for a lock goes on when its connection breaks.
func (c *client) send(lost error, run func() error) error {
	c.mu.Lock()
	if c.away || bell.Closed(c.killed) {
		c.mu.Unlock()
		return errBroken
	}
	c.calls++
	kills, before, loses, breaks := c.calls == c.killAt, c.killsBefore, c.calls == c.loseAt, c.breaks
	c.mu.Unlock()

	var err error
	if !kills || !before {
		err = run()
	}
	if loses {
		c.lost.Add(1)
	}
	if kills {
		c.kill()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if loses || c.breaks != breaks {
		return lost
	}
	return err
}

// call sends a call on a connection of its own.
func (c *client) call(ctx context.Context, run func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.send(errBroken, run)
}

// route is client.call or client.join.
type route func(ctx context.Context, run func() error) error

// ask sends a call that has a result. The result is lost with the answer.
func ask[A any](ctx context.Context, via route, run func() (A, error)) (A, error) {
	var a, noA A
	err := via(ctx, func() (err error) {
		a, err = run()
		return err
	})
	if err != nil {
		return noA, err
	}
	return a, nil
}

// askTwo is ask for two results.
func askTwo[A, B any](ctx context.Context, via route, run func() (A, B, error)) (A, B, error) {
	var b, noB B
	a, err := ask(ctx, via, func() (a A, err error) {
		a, b, err = run()
		return a, err
	})
	if err != nil {
		return a, noB, err
	}
	return a, b, nil
}

// kill cuts the broker off first, so that the process can't tell it of the store's errors.
func (c *client) kill() {
	c.log.Cut()
	c.mu.Lock()
	if !bell.Closed(c.killed) {
		close(c.killed)
	}
	c.mu.Unlock()
	c.breakAll()
}

func (c *client) setAway(away bool) {
	c.mu.Lock()
	c.away = away
	c.mu.Unlock()
	if away {
		c.breakAll()
	}
}

// breakAll rolls back the open transactions, and loses the answers of the calls under way.
func (c *client) breakAll() {
	c.mu.Lock()
	c.breaks++
	open := maps.Clone(c.open)
	c.mu.Unlock()
	for one := range open {
		one.breakOff()
	}
}

// checkedServer is a [roles.FencedServer] that has every commit, since a site loses writes only while it has no link.
type checkedServer struct{ of *client }

func (checkedServer) Has(context.Context, time.Time, roles.Commit) (bool, error) { return true, nil }

func (s checkedServer) SaveOn(ctx context.Context, _ time.Time, contract store.Contract) error {
	return s.of.SaveContract(ctx, contract)
}
