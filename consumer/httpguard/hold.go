package httpguard

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/endpoint"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

// The poll interval for a key in progress doubles from firstLook up to lastLook.
const (
	firstLook = 10 * time.Millisecond
	lastLook  = 500 * time.Millisecond
)

// do runs a request through the consumer. While another with the same key is in progress, it waits up to
// BusyHold or until the client disconnects, because many clients treat a 409 as final.
func (g *Guard) do(client context.Context, request intent, work engine.Run) (consumer.Reply, error) {
	if g.transact != nil { // only the store knows whether such a key is in progress
		result, outcome := g.transact.Handle(client, engine.Request{
			Input:        engine.Input{Run: work, Key: request.Key, Fingerprint: request.Fingerprint, Sent: engine.SentOf(client)},
			BeforeCommit: endpoint.FaultOf(client),
		})
		return consumer.Reply(result), outcome.Err()
	}
	try := func() (consumer.Reply, error) {
		ctx, cancel := untilBegun(client)
		defer cancel()
		done := g.asking.wait(ctx, request.Key)
		defer done()
		return g.leased.Do(ctx, request.Request, func(ctx context.Context) (store.Answer, error) {
			done()
			return work(ctx, nil)
		})
	}
	end := time.Now().Add(g.config.BusyHold)
	for {
		reply, err := try()
		if reply.Verdict != dedup.Busy || !atWork(err) || !g.await(client, request.Key, end) {
			return reply, err
		}
	}
}

// await polls until key is no longer held. It reports false if end passes or the client disconnects first.
func (g *Guard) await(client context.Context, key dedup.Key, end time.Time) bool {
	holding, cancel := context.WithDeadline(client, end)
	defer cancel()
	for pause := firstLook; holding.Err() == nil; pause = min(2*pause, lastLook) {
		select {
		case <-time.After(pause):
			ctx, cancel := untilBegun(client)
			done := g.asking.wait(ctx, key)
			_, err := g.leased.Lookup(ctx, key)
			done()
			cancel()
			if !atWork(err) {
				return true
			}
		case <-holding.Done():
		}
	}
	return false
}

// atWork reports whether err means that another request holds the key. ErrBusy without a delay does not.
func atWork(err error) bool { return errors.Is(err, consumer.ErrBusy) && dedup.DelayOf(err) > 0 }

// untilBegun returns the context for the steps before the handler, which outlives it: see [Config.leased].
// Invariant: a client's disconnect does not cancel it. That could interrupt the claim and leave a record without an
// owner.
func untilBegun(client context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(client), storeTimeout)
}

// turns lets the requests of one key ask the store one after another, so that duplicates of a leased request cost one connection.
type turns struct {
	mu    sync.Mutex
	taken map[dedup.Key]*turn
}

type turn struct {
	asks     chan struct{} // has a value while a request does
	requests int           // that ask or wait
}

// wait returns at the caller's turn, or when ctx ends. done may be called twice.
func (t *turns) wait(ctx context.Context, key dedup.Key) (done func()) {
	t.mu.Lock()
	if t.taken == nil {
		t.taken = make(map[dedup.Key]*turn)
	}
	of := t.taken[key]
	if of == nil {
		of = &turn{asks: make(chan struct{}, 1)}
		t.taken[key] = of
	}
	of.requests++
	t.mu.Unlock()
	has := false
	select {
	case of.asks <- struct{}{}:
		has = true
	case <-ctx.Done():
	}
	return sync.OnceFunc(func() {
		if has {
			<-of.asks
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if of.requests--; of.requests == 0 {
			delete(t.taken, key)
		}
	})
}
