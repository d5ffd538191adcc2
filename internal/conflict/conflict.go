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
