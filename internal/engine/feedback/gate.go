package feedback

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
)

// Gate is closed while an operator has paused a consumer. Its subscriber then fetches and delivers nothing, and keeps the messages that it
// has for as long as its broker allows: giving them back would use up a delivery. A nil Gate is always open.
type Gate struct{ state atomic.Pointer[gateState] }

type gateState struct {
	closed   time.Time     // zero if it is open
	caughtUp time.Time     // see [Gate.IsCatchingUp]
	over     chan struct{} // closed at the next change
}

// NewGate returns an open gate.
func NewGate() *Gate {
	g := new(Gate)
	g.state.Store(&gateState{over: make(chan struct{})})
	return g
}

// Set closes or opens the gate, and reports whether that is a change. Calls must take turns.
func (g *Gate) Set(closed bool) (changed bool) {
	if closed == g.IsClosed() {
		return false
	}
	next, now := &gateState{over: make(chan struct{})}, time.Now()
	if closed {
		next.closed = now
	} else {
		next.caughtUp = now.Add(min(max(now.Sub(g.state.Load().closed), leastCatchUp), mostCatchUp))
	}
	close(g.state.Swap(next).over)
	return true
}

// IsClosed reports whether no delivery may begin.
func (g *Gate) IsClosed() bool { return g != nil && !g.state.Load().closed.IsZero() }

// leastCatchUp is more than other processes take to open their gates. mostCatchUp bounds the time after a long pause.
const leastCatchUp, mostCatchUp = 10 * time.Second, 5 * time.Minute

// IsCatchingUp reports whether the gate is closed, or has been open for less time than it was closed. That stands for the backlog of a
// pause where the broker does not tell how far a consumer is.
func (g *Gate) IsCatchingUp() bool {
	if g == nil {
		return false
	}
	now := g.state.Load()
	return !now.closed.IsZero() || time.Now().Before(now.caughtUp)
}

// lastCall is how long a delivery that has passed the gate may take to reach its handler.
const lastCall = time.Second

// StopsHandlers reports whether a delivery that has passed the gate must turn back, as after a long wait for a connection.
func (g *Gate) StopsHandlers() bool {
	if g == nil {
		return false
	}
	closed := g.state.Load().closed
	return !closed.IsZero() && time.Since(closed) > lastCall
}

// AwaitOpen reports false if ctx has ended.
func (g *Gate) AwaitOpen(ctx context.Context) bool {
	for g != nil && ctx.Err() == nil {
		now := g.state.Load()
		if now.closed.IsZero() {
			break
		}
		now.awaitChange(ctx)
	}
	return ctx.Err() == nil
}

// AwaitClosed returns when the gate has been closed for a time, or ctx has ended.
func (g *Gate) AwaitClosed(ctx context.Context, span time.Duration) {
	for ctx.Err() == nil {
		switch now := g.state.Load(); {
		case now.closed.IsZero():
			now.awaitChange(ctx)
		case time.Since(now.closed) >= span:
			return
		default:
			deadline.SleepOr(ctx, span-time.Since(now.closed), now.over)
		}
	}
}

func (s *gateState) awaitChange(ctx context.Context) {
	select {
	case <-s.over:
	case <-ctx.Done():
	}
}
