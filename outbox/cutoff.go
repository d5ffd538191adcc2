package outbox

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/store"
)

// A relay that can't reach its broker gives its buckets to the others, and stands by until it can. The last relay never does, so the
// buckets come to rest if all have the fault.

var errCutOff = fmt.Errorf("%w: it has confirmed nothing for the time of a lease", ErrOutage)

// standByFor is how many leases a relay waits if nothing shows when it could publish again.
const standByFor = 4

// owe notes that the broker is asked to confirm something.
func (s *session) owe() { s.owed.CompareAndSwap(0, int64(time.Since(s.began))+1) }

// isCutOff reports whether other relays exist, and the broker has confirmed nothing for about a lease, which is not a topic's fault.
func (s *session) isCutOff(ctx context.Context) bool {
	s.turn.Lock()
	alone := s.share >= store.Buckets
	s.turn.Unlock()
	owed := s.owed.Load()
	if alone || s.call != nil || owed == 0 || time.Since(s.began)-time.Duration(owed) < s.config.LeaseFor*4/5 {
		return false
	}
	if !s.outage.isOpen() && s.brokerAnswers(ctx) {
		s.owed.CompareAndSwap(owed, 0)
	}
	return s.owed.Load() == owed && ctx.Err() == nil
}

// brokerAnswers is true for a sink that can't tell.
func (r *Relay) brokerAnswers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, max(r.config.LeaseFor/5, time.Second))
	defer cancel()
	answers := destination.Behind(r).Answers
	return answers == nil || answers(ctx)
}

// standBy returns when the relay is likely to publish again, or no other is left.
func (r *Relay) standBy(ctx context.Context) {
	r.config.Logger.WarnContext(ctx, "outbox: this relay can't reach the broker, so it leaves its buckets to the others")
	until := time.Now()
	if r.brokerAnswers(ctx) {
		until = until.Add(standByFor * r.config.LeaseFor)
	}
	for deadline.Sleep(ctx, rand.N(r.config.LeaseFor/renewals)) { // not all at once
		if r.isLast(ctx) || time.Now().After(until) && r.brokerAnswers(ctx) {
			return
		}
	}
}

func (r *Relay) isLast(ctx context.Context) bool {
	if r.roles.StateReader == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	state, err := r.roles.StateReader.State(ctx)
	return err == nil && state.Relays == 0
}
