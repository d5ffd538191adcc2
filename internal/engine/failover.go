package engine

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// After a failover, a service reads its last messages again. One that was acked and is about to run proves that writes were lost.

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
	if check == nil || c.findKept(ctx, d) {
		return Outcome{}, false
	}
	err := c.declare(ctx, check)
	switch {
	case err != nil:
		return c.retryAfterOutage(ctx, d, err), true
	case !deadline.Sleep(ctx, check.Spread):
		return c.interrupted(ctx, d, ctx.Err()), true
	}
	check.Declared.Store(true)
	return Outcome{}, false
}

// findKept reports whether a message was acked without its claim: it was deferred, or became a dead letter since it had no handler or its
// key could not be read. Then it proves no loss. If that can't be known, as after an erasure, it counts as one.
func (c *Core) findKept(ctx context.Context, d *delivery) bool {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	standIn, has := c.standIn(d)
	d.wasKept = c.isDeferred(ctx, d.claim.ID) || c.hasHadLetter(ctx, d, dedup.ClaimID{}) || has && (c.isDeferred(ctx, standIn) || c.hasHadLetter(ctx, d, standIn))
	return d.wasKept
}

func (c *Core) isDeferred(ctx context.Context, claim dedup.ClaimID) bool {
	if c.roles.DeferralReader == nil {
		return false
	}
	deferred, _ := c.roles.DeferralReader.FindDeferred(ctx, claim)
	return len(deferred) > 0
}

// hasHadLetter reports whether a message is a dead letter under that claim, or an operator has dealt with one.
func (c *Core) hasHadLetter(ctx context.Context, d *delivery, claim dedup.ClaimID) bool {
	if c.roles.Repairs == nil || c.roles.Auditing == nil {
		return false
	}
	letter := c.letterOf(d.message)
	letter.ClaimID, letter.Metadata = claim, c.withFirstStamp(d, letter.Metadata)
	id := letter.ID()
	if _, err := c.roles.Repairs.FindLetter(ctx, id); !errors.Is(err, store.ErrNoLetter) {
		return err == nil
	}
	trail, _ := c.roles.Auditing.Trail(ctx, store.TrailQuery{About: store.AboutLetter}, 1000)
	return slices.ContainsFunc(trail, func(one store.TrailEntry) bool { return one.Letter == id })
}

// declare returns once this consumer knows of the restore.
func (c *Core) declare(ctx context.Context, check *feedback.Recheck) error {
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
	if isNew := o != nil && e.created || e.turn.Behind; !isNew || check == nil || l.findKept(ctx, e.delivery) {
		return Outcome{}, false
	}
	if err := l.declare(ctx, check); err != nil {
		if o != nil {
			err = errors.Join(err, l.release(ctx, o, store.Release{Reason: "it was acked before a failover, which has lost its record"}))
		}
		return l.unavailable(ctx, e, l.classOf(err), err), true
	}
	check.Declared.Store(true)
	return Outcome{}, false
}
