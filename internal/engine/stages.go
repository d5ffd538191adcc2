package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

// allStages lists what can hold a message back from its handler, apart from its claim, in the order of asking. A new mechanism
// joins this list.
func allStages() []stage {
	return []stage{
		{ // The store is down.
			when:   beforeClaim,
			holds:  (*Transactional).isCutOff,
			single: (*Transactional).endCutOff,
			batch:  (*Transactional).redeliverSingly,
			leased: (*Leased).endIfCutOff,
		},
		{ // The isolation level of the database is not known yet.
			when: beforeClaim,
			holds: func(c *Transactional, ctx context.Context, b *batch, _ store.Batch) (bool, error) {
				return false, c.learnLevel(ctx, b.all...)
			},
		},
		{ // The store may have lost writes, and has no verdict yet.
			when:   beforeClaim,
			leased: (*Leased).endIfGoneBack,
		},
		{ // A process in observe mode has had the message. A leased consumer finds that with its record, in claim.
			when:  beforeClaim,
			holds: (*Transactional).anyObserved,
			batch: (*Transactional).redeliverSingly,
		},
		{ // All messages of its tenant fail. The door lets no such message into a batch.
			when:   beforeClaim,
			holds:  (*Transactional).waitsForTenant,
			single: (*Transactional).endBraked,
			leased: (*Leased).endIfBraked,
		},
		{ // An operator has paused the consumer, or its subscription was cut off.
			when:   afterClaim,
			holds:  (*Transactional).isPaused,
			single: (*Transactional).endPaused,
			leased: (*Leased).giveBackIfStopped,
		},
		{ // The lanes have no room for another call to a provider.
			when:   afterClaim,
			leased: (*Leased).giveBackIfCrowded,
		},
		{ // An earlier claim may have been swept or lost. For a leased consumer that is an unknown outcome, which own recovers.
			when:  afterClaim,
			holds: (*Transactional).expireForgotten,
		},
		{ // The message was acked, and a failover has lost its claim.
			when:   afterClaim,
			holds:  (*Transactional).anyLost,
			single: (*Transactional).declareLoss,
			batch:  (*Transactional).redeliverSingly,
			leased: (*Leased).declareLoss,
		},
		{ // The store has no verdict, which the stage before the claim has not seen.
			when:   afterClaim,
			leased: (*Leased).giveBackIfGoneBack,
		},
		{ // It is not the message's turn: earlier ones of its key are deferred, or a later version was applied.
			when:   afterClaim,
			holds:  (*Transactional).anyBehind,
			single: (*Transactional).deferOne,
			batch:  (*Transactional).deferAndGoOn,
			leased: (*Leased).endIfOutOfTurn,
		},
		{ // A call for another version of its entity is under way.
			when:   afterClaim,
			leased: (*Leased).giveBackIfEntityBusy,
		},
		{ // The message may have killed a process, so its run must be marked. A lease is such a mark; see awaitsSuspectLock.
			when:   afterClaim,
			holds:  (*Transactional).anyUnmarked,
			single: (*Transactional).watchForDeath,
			batch:  (*Transactional).watchBatch,
		},
	}
}

// stage is one mechanism that can hold a message back. Each of its functions may be nil.
type stage struct {
	when moment
	// holds reports whether a transactional attempt must end here, and give back its claims. It may also change the verdict of
	// single deliveries. tx is nil before the claim.
	holds func(c *Transactional, ctx context.Context, b *batch, tx store.Batch) (bool, error)
	// single takes over a single delivery that is held. Unless it ends the delivery, another attempt follows. If it is nil, the
	// verdict decides.
	single func(c *Transactional, ctx context.Context, d *delivery) (_ Outcome, ended bool)
	// batch does the same for a batch. done is how many leading deliveries have an outcome. If it is nil, all are redelivered.
	batch func(c *Transactional, ctx context.Context, b *batch) (done int, ended bool)
	// leased ends a leased delivery if it is held. o is nil without a lease.
	leased func(l *Leased, ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool)
}

// moment is when a stage is asked.
type moment int

const (
	beforeClaim moment = iota
	afterClaim
)

// holdBack returns the first stage of a moment that holds an attempt, or nil.
func (c *Transactional) holdBack(ctx context.Context, when moment, b *batch, tx store.Batch) (*stage, error) {
	for i := range c.stages {
		next := &c.stages[i]
		if next.when != when || next.holds == nil {
			continue
		}
		holds, err := next.holds(c, ctx, b, tx)
		if err != nil {
			return nil, err
		}
		if holds {
			return next, nil
		}
	}
	return nil, nil
}

// holdBack lets the first stage of a moment that holds a delivery end it.
func (l *Leased) holdBack(ctx context.Context, when moment, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	for _, next := range l.stages {
		if next.when != when || next.leased == nil {
			continue
		}
		outcome, ended := next.leased(l, ctx, e, o)
		if ended {
			return outcome, true
		}
	}
	return Outcome{}, false
}

// isCutOff reports whether an attempt must not ask the store, which is down. A single delivery first waits for its turn to try,
// unless that would block other consumers.
func (c *Transactional) isCutOff(ctx context.Context, b *batch, _ store.Batch) (bool, error) {
	if b.all[0].accompanied { // one message is enough to find out when the store is back
		return c.breaker.pending(), nil
	}
	return c.wouldBlockOthers(b.all[0]) || c.breaker.wait(ctx) != nil, nil
}

func (c *Transactional) endCutOff(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	if err := ctx.Err(); err != nil {
		return c.interrupted(ctx, d, err), true
	}
	return c.endFailed(ctx, d, dedup.ClassInfrastructure, store.ErrUnavailable), true
}

func (c *Transactional) redeliverSingly(context.Context, *batch) (done int, ended bool) {
	c.sharing.size.failed(1)
	return 0, true
}

func (l *Leased) endIfCutOff(ctx context.Context, e *leasedDelivery, _ *owned) (_ Outcome, ended bool) {
	left := l.breaker.left()
	if (l.sharesWorkers(e.delivery) || e.isCall()) && left > 0 {
		return l.unavailable(ctx, e, dedup.ClassInfrastructure, dedup.RetryAfter(store.ErrUnavailable, left)), true
	}
	if err := l.breaker.wait(ctx); err != nil {
		return l.interrupted(ctx, e.delivery, err), true
	}
	return Outcome{}, false
}

func (c *Transactional) anyObserved(ctx context.Context, b *batch, _ store.Batch) (bool, error) {
	if !b.all[0].accompanied {
		return c.wasObserved(ctx, b.all[0])
	}
	first := slices.IndexFunc(b.all, func(d *delivery) bool {
		observed, err := c.wasObserved(ctx, d)
		return observed || err != nil // the error is reported when the message comes alone
	})
	if first >= 0 {
		b.suspect = b.all[first]
	}
	return first >= 0, nil
}

func (c *Transactional) waitsForTenant(_ context.Context, b *batch, _ store.Batch) (bool, error) {
	return !b.all[0].accompanied && c.isBraked(b.all[0]), nil
}

func (l *Leased) endIfBraked(ctx context.Context, e *leasedDelivery, _ *owned) (_ Outcome, ended bool) {
	if !l.isBraked(e.delivery) {
		return Outcome{}, false
	}
	return l.endBraked(ctx, e.delivery)
}

// errPaused is a cancellation, which counts no attempt.
var errPaused = fmt.Errorf("the consumer is paused: %w", errors.Join(ErrBusy, context.Canceled))

// meetsPause reports whether a message has waited for its claim until its consumer was paused. All others wait with their subscriber.
func (c *Core) meetsPause(d *delivery) bool { return !d.isCall() && c.service.Gate.StopsHandlers() }

func (c *Transactional) isPaused(ctx context.Context, b *batch, _ store.Batch) (bool, error) {
	return c.meetsPause(b.all[0]) || ctx.Err() != nil && errors.Is(context.Cause(ctx), feedback.ErrCutOff), nil
}

func (c *Transactional) endPaused(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	return c.interrupted(ctx, d, cmp.Or(ctx.Err(), errPaused)), true
}

func (l *Leased) giveBackIfStopped(ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	if o != nil && (ctx.Err() != nil || l.meetsPause(e.delivery)) {
		return l.giveBack(ctx, e, o, errPaused), true
	}
	return Outcome{}, false
}

func (l *Leased) giveBackIfCrowded(ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	if o != nil && !e.mayCall(ctx) || e.crowded {
		return l.releaseCrowded(ctx, e, o), true
	}
	return Outcome{}, false
}

// expireForgotten only changes verdicts, so the deliveries before an expired one still commit.
func (c *Transactional) expireForgotten(ctx context.Context, b *batch, tx store.Batch) (bool, error) {
	return false, c.preventRerun(ctx, b.all, tx)
}

func (c *Transactional) anyBehind(_ context.Context, b *batch, tx store.Batch) (bool, error) {
	if err := takeTurns(b.all, tx); err != nil {
		return false, err
	}
	if !b.all[0].accompanied {
		return b.all[0].turn.Behind, nil
	}
	behind, _ := split(b.all)
	return len(behind) > 0, nil
}

func (c *Transactional) deferOne(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	return c.deferBehind(ctx, d, time.Time{}), true
}

func (l *Leased) endIfOutOfTurn(ctx context.Context, e *leasedDelivery, _ *owned) (_ Outcome, ended bool) {
	switch {
	case e.turn.Behind:
		return l.deferBehind(ctx, e), true
	case e.turn.Stale:
		return l.ackReplay(ctx, e.delivery), true
	}
	return Outcome{}, false
}

// anyUnmarked comes after the claim, so that the runs of duplicates are not marked.
func (c *Transactional) anyUnmarked(_ context.Context, b *batch, _ store.Batch) (bool, error) {
	return slices.ContainsFunc(b.all, needsMark), nil
}
