// Package conflict paces the runs of a transaction that keeps losing against others, and says why else one may be refused.
package conflict

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
)

const first, longest = 4 * time.Millisecond, 250 * time.Millisecond

// Pauses grow from up to 4 ms to up to 250 ms. They are random, so that rivals don't meet again. The zero value is ready
// for one goroutine.
type Pauses struct{ most time.Duration }

// Wait makes the next pause. It reports false if ctx ends first.
func (p *Pauses) Wait(ctx context.Context) bool {
	p.most = min(max(2*p.most, first), longest)
	return deadline.Sleep(ctx, 1+rand.N(p.most))
}

// Yielding is the role of a store's batch that gives way to other transactions.
type Yielding interface {
	// GaveWay reports whether the batch has failed because it did not get a lock, whatever its handlers have made of that. It is
	// asked after the batch has ended with err.
	GaveWay(err error) bool
	// HoldsUp reports whether another transaction waits for the batch. It is asked between handlers, and seldom takes a round trip.
	// After an error the batch can't commit.
	HoldsUp(ctx context.Context) (bool, error)
}
