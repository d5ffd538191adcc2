package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// clockSkew is how far a broker's clock may be ahead of the database's.
const clockSkew = time.Minute

// recall uses the broker's timestamps to detect new claims that may have existed and been swept. Their
// verdict becomes Expired; observe mode only reports that.
//
// Invariant: it runs after the claim. A sweeper records its cutoff before it deletes, so a delivery that
// takes a deleted claim sees that cutoff.
func (c *Consumer) recall(ctx context.Context, all []*delivery, tx store.Batch) error {
	var until *time.Time
	for _, d := range all {
		if d.isNew && d.kind.own != nil {
			if err := c.claimOwnToo(tx.Context(ctx, d.number), d); err != nil {
				return err
			}
			if d.verdict == dedup.Busy {
				continue
			}
		}
		if !d.isNew || !c.maybeForgotten(d) {
			continue
		}
		if until == nil {
			said, err := c.forgottenUntil(tx.Context(ctx, d.number))
			if err != nil {
				return err
			}
			until = &said
		}
		if !c.before(d.stamp, *until) {
			continue
		}
		d.verdict = dedup.Expired
		if c.identity.Shadow {
			c.tell(ctx, d, d.event(EventObserved))
			d.verdict = dedup.Proceed
		}
	}
	return nil
}

// forgotten reports whether an earlier record of the message may have been swept.
func (c *core) forgotten(ctx context.Context, d *delivery) (bool, error) {
	if !c.maybeForgotten(d) {
		return false, nil
	}
	until, err := c.forgottenUntil(ctx)
	return err == nil && c.before(d.stamp, until), err
}

// maybeForgotten reports whether the sweep cutoff must be queried. Most messages skip that: once the store
// knows this consumer, it sweeps nothing within the retention. Half the retention is allowed for local
// clock error. The cutoff of earlier sweeps, perhaps under a shorter retention, is queried once.
func (c *core) maybeForgotten(d *delivery) bool {
	if _, sweeping := c.store.(store.Sweeping); !sweeping || d.stamp.IsZero() || c.config.Expired == dedup.NewGeneration {
		return false
	}
	known := c.horizon.Load()
	return known == nil || c.before(d.stamp, *known) || time.Since(d.stamp) >= c.config.Retention/2
}

// forgottenUntil returns the time up to which claims were swept. The store must implement store.Sweeping.
func (c *core) forgottenUntil(ctx context.Context) (time.Time, error) {
	until, err := c.store.(store.Sweeping).Forgotten(ctx, c.identity)
	if err == nil {
		c.horizon.Store(&until)
	}
	return until, err
}

// MayHaveForgotten reports whether a claim that c took at or after since may have been swept. Call it after
// [Consumer.Forestall] if the original action may be older than the retention.
func (c *core) MayHaveForgotten(ctx context.Context, since time.Time) (bool, error) {
	sweeping, ok := c.store.(store.Sweeping)
	if !ok {
		return false, nil
	}
	until, err := sweeping.Forgotten(ctx, c.identity)
	if err != nil {
		return false, fmt.Errorf("consumer %s: %w", c.config.Name, err)
	}
	return c.before(since, until), nil
}

// before reports whether the claim of a message with this stamp may have been swept. A very short retention
// allows less clock skew, or every message would look old.
func (c *core) before(stamp, horizon time.Time) bool {
	return !horizon.IsZero() && stamp.Before(horizon.Add(min(clockSkew, c.config.Retention/2)))
}

// remember handles a new record whose predecessor may have been swept. It calls the reconciler if there is
// one, and otherwise parks the intent. failed is the error of the sweep check, if any.
func (l *Leased) remember(ctx context.Context, e *effort, o *owned, failed error) error {
	event := e.event(EventFailed)
	switch {
	case failed != nil:
		released := l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not tell whether it is new"})
		return l.unavailable(ctx, e, l.classOf(failed), errors.Join(failed, released))
	case l.config.Recovery.path == dedup.Reconcile:
		return l.reconcile(ctx, e, o, event, false)
	}
	return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, ErrExpired, nil)
}
