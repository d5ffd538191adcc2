package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// On a new incarnation of its store, a service reads its last messages again. One that was acked and is about to run proves that writes
// were lost. Outside effects wait for the verdict.

var errGoneBack = fmt.Errorf("%w: the database may have gone back, and waits for its check or for an operator", ErrBusy)

const (
	// verdictPatience outlasts the check after a restart, so that a delivery need not come again for it.
	verdictPatience, verdictEvery = 2 * servicestate.AnswerWithin, 250 * time.Millisecond
)

// endIfGoneBack keeps an outside effect from running. It stores nothing, so each verdict finds the intent as it was. A message that is read
// again passes, since its record is part of the check.
func (l *Leased) endIfGoneBack(ctx context.Context, e *leasedDelivery, _ *owned) (_ Outcome, ended bool) {
	if l.endpoint != nil || l.recheckOf(e.delivery) != nil {
		return Outcome{}, false
	}
	for waited := time.Duration(0); ; waited += verdictEvery {
		switch state, _ := l.restores.Held(ctx, l.roles); { // after an error, the read for its lease fails too
		case !state.IsSuspect():
			return Outcome{}, false
		case state.Sign != "", waited >= verdictPatience, l.rereadsNow():
			return l.retryLater(ctx, e.delivery, e.event(EventBusy), dedup.NotNow(dedup.RetryAfter(errGoneBack, servicestate.RestorePause))), true
		case !deadline.Sleep(ctx, verdictEvery):
			return l.interrupted(ctx, e.delivery, ctx.Err()), true
		}
	}
}

// rereadsNow reports whether the verdict waits for acks of this consumer, which a delivery that waits could hold up.
func (l *Leased) rereadsNow() bool {
	return l.service.Recheck != nil && l.service.Recheck.Load() != nil
}

// giveBackIfGoneBack is for a lease that has waited for its connection while the server changed, or whose message is read again.
func (l *Leased) giveBackIfGoneBack(ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	if o == nil || l.endpoint != nil {
		return Outcome{}, false
	}
	if state, _ := l.restores.Held(ctx, l.roles); !state.IsSuspect() {
		return Outcome{}, false
	}
	return l.giveBack(ctx, e, o, errors.Join(errGoneBack, context.Canceled)), true
}

// noteCommit lets the process look for a delivery's row on the next incarnation. sent is from [roles.Fence.Turn], and lockVersion is 0 for a claim.
func (c *Core) noteCommit(sent int64, d *delivery, lockVersion int64) {
	if c.roles.Fence.Admitted() == nil || c.identity.Shadow {
		return
	}
	since := time.Now()
	if at := d.claim.At; !at.IsZero() && at.Before(since) {
		since = at
	}
	c.roles.Fence.Committed(sent, roles.Commit{Claim: d.claim.ID, At: d.claim.At, LockVersion: lockVersion, Kept: since.Add(c.config.Retention)})
}

// recheckOf returns the check by which a delivery proves a loss that its consumer has not declared yet, or nil. Its claim must be new.
func (c *Core) recheckOf(d *delivery) *feedback.Recheck {
	if c.service.Recheck == nil {
		return nil
	}
	check := c.service.Recheck.Load()
	if check == nil || check.Declared.Load() || d.wasKept || d.isCall() || d.due() != nil || d.message.isRedriven() || d.stamp.Sub(check.Noticed) > time.Hour {
		return nil
	}
	partition, offset := "0", d.message.Metadata["nats_sequence"]
	if d.source == headers.Kafka {
		partition, offset = d.message.Metadata["kafka_partition"], d.message.Metadata["kafka_offset"]
	}
	in, noPartition := strconv.ParseInt(partition, 10, 32)
	at, noOffset := strconv.ParseInt(offset, 10, 64)
	if noPartition != nil || noOffset != nil || at >= check.Acked[int32(in)] {
		return nil
	}
	return check
}

func (c *Transactional) anyLost(_ context.Context, b *batch, _ store.Batch) (bool, error) {
	return slices.ContainsFunc(b.all, func(d *delivery) bool { return d.isNew && d.verdict == dedup.Proceed && c.recheckOf(d) != nil }), nil
}

// declareLoss begins the restore, and waits until all processes know of it: they take the sagas that the message starts.
func (c *Transactional) declareLoss(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	check := c.recheckOf(d)
	if check == nil {
		return Outcome{}, false
	}
	switch err := c.declareUnlessKept(ctx, d, check); {
	case d.wasKept:
		return Outcome{}, false
	case err != nil:
		return c.retryAfterOutage(ctx, d, err), true
	case !deadline.Sleep(ctx, check.Spread):
		return c.interrupted(ctx, d, ctx.Err()), true
	}
	check.Declared.Store(true)
	return Outcome{}, false
}

// findKept sets wasKept if a message was acked without its claim: it was deferred, or became a dead letter since it had no handler or its
// key could not be read. If that can't be known, as after an erasure, it counts as lost.
func (c *Core) findKept(ctx context.Context, d *delivery) (err error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	d.wasKept, err = c.wasKeptAs(ctx, d, d.claim.ID, dedup.ClaimID{})
	if standIn, has := c.standIn(d); has && !d.wasKept && err == nil {
		d.wasKept, err = c.wasKeptAs(ctx, d, standIn, standIn)
	}
	return servicestate.UnlessUnprepared(err)
}

// wasKeptAs reports whether a message is deferred under one claim, or has or had a dead letter under the other.
func (c *Core) wasKeptAs(ctx context.Context, d *delivery, deferredAs, buriedAs dedup.ClaimID) (bool, error) {
	if c.roles.DeferralReader != nil {
		if deferred, err := c.roles.DeferralReader.FindDeferred(ctx, deferredAs); len(deferred) > 0 || err != nil {
			return err == nil, err
		}
	}
	if c.roles.Repairs == nil || c.roles.Auditing == nil {
		return false, nil
	}
	letter := c.letterOf(d.message)
	letter.ClaimID, letter.Metadata = buriedAs, c.withFirstStamp(d, letter.Metadata)
	id := letter.ID()
	if _, err := c.roles.Repairs.FindLetter(ctx, id); !errors.Is(err, store.ErrNoLetter) {
		return err == nil, err
	}
	trail, err := c.roles.Auditing.Trail(ctx, store.TrailQuery{About: store.AboutLetter}, 1000)
	return slices.ContainsFunc(trail, func(one store.TrailEntry) bool { return one.Letter == id }), err
}

// declareUnlessKept returns once this consumer knows of the restore, or that the message proves no loss.
func (c *Core) declareUnlessKept(ctx context.Context, d *delivery, check *feedback.Recheck) error {
	if err := c.findKept(ctx, d); err != nil || d.wasKept {
		return err
	}
	return c.briefly(ctx, func(ctx context.Context) error {
		if err := check.Lose(ctx); err != nil {
			return err
		}
		return c.restores.Renew(ctx, c.roles)
	})
}

// declareLoss lets the restore hold the intent. If that fails, its outcome stays unknown.
func (l *Leased) declareLoss(ctx context.Context, e *leasedDelivery, o *owned) (_ Outcome, ended bool) {
	check := l.recheckOf(e.delivery)
	if isNew := o != nil && e.created || e.turn.Behind; !isNew || check == nil {
		return Outcome{}, false
	}
	if err := l.declareUnlessKept(ctx, e.delivery, check); err != nil {
		if o != nil {
			err = errors.Join(err, l.release(ctx, o, store.Release{Reason: "it was acked before a failover, which has lost its record"}))
		}
		return l.unavailable(ctx, e, l.classOf(err), err), true
	}
	if !e.wasKept {
		check.Declared.Store(true)
	}
	return Outcome{}, false
}
