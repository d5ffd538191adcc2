package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

// Of a process's requests with one key, only one asks the store at a time. The others get what it has found, or wait for its handler.

// flight is the request that does.
type flight struct {
	// asked is closed when the store has answered. The next three are set by then.
	asked chan struct{}
	// held and err are the answer if it has not got the key.
	held *store.HeldRecord
	err  error
	// until is when the store may have freed the key of a handler that hangs; zero if it has not got the key.
	until time.Time

	ended chan struct{}
}

// runs reports whether the request has its key. The store must have answered.
func (f *flight) runs() bool { return !bell.Closed(f.ended) && time.Now().Before(f.until) }

// takeOrShare is take, unless another request's answer will do.
func (n *Endpoint) takeOrShare(ctx context.Context, x *exchange) (store.RecordUnit, *store.HeldRecord, error) {
	if !x.hasKey() || x.flight != nil {
		return n.take(ctx, x)
	}
	own := &flight{asked: make(chan struct{}), ended: make(chan struct{})}
	for {
		found, _ := n.running.LoadOrStore(x.claim.ID, own)
		other, _ := found.(*flight)
		if other == own {
			return n.lead(ctx, x, own)
		}
		switch <-other.asked; {
		case other.runs():
			x.verdict = dedup.Busy
			return nil, nil, nil
		case errors.Is(other.err, store.ErrUnavailable):
			return nil, nil, other.err
		case other.held != nil:
			if replaces, err := n.judge(ctx, x, other.held); !replaces {
				return nil, copyOf(other.held), err
			}
		}
		n.running.CompareAndDelete(x.claim.ID, other)
	}
}

// lead asks the store for all requests of a key.
func (n *Endpoint) lead(ctx context.Context, x *exchange, own *flight) (unit store.RecordUnit, held *store.HeldRecord, err error) {
	x.flight = own
	defer close(own.asked) // also after a panic
	if unit, held, err = n.take(ctx, x); unit != nil {
		own.until = time.Now().Add(n.config.HandlerTimeout)
	} else {
		own.held, own.err, held = held, err, copyOf(held)
		n.wakeDuplicates(x)
	}
	return unit, held, err
}

func (n *Endpoint) wakeDuplicates(x *exchange) {
	if x.flight != nil {
		n.running.CompareAndDelete(x.claim.ID, x.flight)
		close(x.flight.ended)
		x.flight = nil
	}
}

// await waits until the key may be free. It reports false when BusyHold is over, or the client has gone.
func (n *Endpoint) await(ctx context.Context, x *exchange, busy *busyWait) bool {
	n.wakeDuplicates(x)
	left := n.waits.BusyHold - time.Since(x.began)
	if left <= 0 {
		return false
	}
	found, _ := n.running.Load(x.claim.ID)
	other, _ := found.(*flight)
	if other == nil || !bell.Closed(other.asked) || !other.runs() {
		return n.awaitClaim(ctx, x.delivery, busy)
	}
	n.enter(ctx, x.delivery, waiting)
	defer n.leave(x.delivery, nil)
	deadline.SleepOr(ctx, min(left, time.Until(other.until)), other.ended)
	return ctx.Err() == nil
}

// copyOf returns a record with headers of its own, since middleware may change those of an answer.
func copyOf(held *store.HeldRecord) *store.HeldRecord {
	if held == nil {
		return nil
	}
	own := *held
	own.Answer.Header = maps.Clone(held.Answer.Header)
	for name, values := range own.Answer.Header {
		own.Answer.Header[name] = slices.Clone(values)
	}
	return &own
}
