package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// preventRerun uses the broker's timestamps to detect new claims that may have existed and been swept, or
// exist under another key. Their verdict becomes Expired; observe mode only reports that. For an event of a
// group it also checks the claim of the bare key.
//
// Invariant: it runs after the claim. A sweeper records its cutoff before it deletes, so a delivery that
// takes a deleted claim sees that cutoff.
func (c *Transactional) preventRerun(ctx context.Context, all []*delivery, tx store.Batch) error {
	var until *time.Time
	for _, d := range all {
		if d.isNew && d.kind.bare != nil {
			if err := c.claimBareToo(tx.Context(ctx, d.number), d); err != nil {
				return err
			}
			if d.verdict != dedup.Proceed {
				continue
			}
		}
		rekeyed := c.mayHaveOtherKey(d)
		if !d.isNew || d.stamp.IsZero() || until == nil && !rekeyed && !c.maybeForgotten(d) {
			continue
		}
		if until == nil && !rekeyed {
			said, err := c.readCutoff(tx.Context(ctx, d.number), d)
			if err != nil {
				return err
			}
			until = &said
		}
		if !rekeyed && !c.before(d.stamp, *until) {
			continue
		}
		d.verdict = dedup.Expired
		c.overruleVerdict(ctx, d)
	}
	return nil
}

// mayHaveOtherKey reports whether the backup of a restored store may have the claim of a message under another key.
func (c *Core) mayHaveOtherKey(d *delivery) bool {
	until := c.service.OtherKeys
	return until != nil && !d.stamp.IsZero() && c.before(d.stamp, *until)
}

var errOtherKey = errors.New("the restored backup has claims under other keys: it is unknown whether this is new")

// expired returns the reason for the verdict Expired.
func (c *Core) expired(d *delivery) error {
	if !d.isCall() && c.mayHaveOtherKey(d) {
		return errOtherKey
	}
	return ErrExpired
}

// forgotten reports whether an earlier record of the message may have been swept, or is distrusted. It always asks
// the store: an outside effect must not be repeated.
func (l *Leased) forgotten(ctx context.Context, d *delivery) (bool, error) {
	if !l.hasCutoff(d) {
		return false, nil
	}
	until, err := l.storedCutoff(ctx, l.identity)
	return err == nil && l.before(d.stamp, until), err
}

// hasCutoff reports whether the store has a cutoff with which the delivery can be compared.
func (c *Core) hasCutoff(d *delivery) bool { return c.storedCutoff != nil && !d.stamp.IsZero() }

// reading is the cutoff as a transactional consumer has last read it.
type reading struct {
	until time.Time
	at    time.Time // when it was read
	stamp time.Time // of the message for which it was read
}

// An operator may distrust claims at any time, so a reading does not last. A message is fresh if it is younger than
// freshAge. Others are part of a backlog or a replay, as after a restore.
const (
	freshAge     = time.Minute
	freshLasts   = time.Minute
	backlogLasts = time.Second
)

// maybeForgotten reports whether the cutoff must be queried. Most messages skip that: once the store
// knows this consumer, it sweeps nothing within the retention. Half the retention is allowed for local
// clock error. The cutoff of earlier sweeps, perhaps under a shorter retention, is in the last reading.
func (c *Core) maybeForgotten(d *delivery) bool {
	if !c.hasCutoff(d) {
		return false
	}
	last, old := c.horizon.Load(), time.Since(d.stamp)
	switch {
	case last == nil, c.before(d.stamp, last.until):
		return true
	case old >= c.config.Retention/2 && c.config.Expired != dedup.NewGeneration:
		return true
	case old < freshAge:
		return time.Since(last.at) >= freshLasts
	}
	return time.Since(last.at) >= backlogLasts || last.stamp.Sub(d.stamp) >= freshAge // the latter when a replay begins
}

// mayBeLate reports whether a message that becomes a dead letter might have had the verdict Expired. Its redrive no longer shows its age.
func (c *Core) mayBeLate(ctx context.Context, d *delivery) bool {
	if c.mayHaveOtherKey(d) || !c.maybeForgotten(d) {
		return c.mayHaveOtherKey(d)
	}
	until, err := c.readCutoff(ctx, d)
	if err != nil {
		until = time.Now().Add(-c.config.Retention)
	}
	return c.before(d.stamp, until)
}

// readCutoff queries the cutoff for a delivery, and keeps the reading.
func (c *Core) readCutoff(ctx context.Context, d *delivery) (time.Time, error) {
	asked := time.Now()
	until, err := c.storedCutoff(ctx, c.identity)
	if err == nil {
		c.horizon.Store(&reading{until, asked, d.stamp})
	}
	return until, err
}

// MayHaveForgotten reports whether a claim that was taken at or after since may have been swept, or a record lost.
func (c *Core) MayHaveForgotten(ctx context.Context, since time.Time) (bool, error) {
	if isLost := c.leased && c.restores.Known().Doubts(since); isLost || c.roles.Forgetting == nil {
		return isLost, nil
	}
	until, err := within(c, c.roles.Forgetting.Forgotten)(ctx, c.identity)
	if err != nil {
		return false, fmt.Errorf("consumer %s: %w", c.config.Name, err)
	}
	return c.before(since, until), nil
}

// before reports whether the claim of a message with this stamp may be from before a cutoff.
func (c *Core) before(stamp, cutoff time.Time) bool {
	return age.Cutoffs{Retention: c.config.Retention}.Covers(cutoff, stamp)
}

// remember handles a new record whose predecessor may have been swept. It calls the reconciler if there is
// one, and otherwise parks the intent. failed is the error of the sweep check, if any.
func (l *Leased) remember(ctx context.Context, e *leasedDelivery, o *owned, failed error) Outcome {
	event := e.event(EventFailed)
	switch {
	case failed != nil:
		released := l.release(ctx, o, store.Release{Repeatable: true, Reason: "could not tell whether it is new"})
		return l.unavailable(ctx, e, l.classOf(failed), errors.Join(failed, released))
	case l.config.Recovery.Path == dedup.Reconcile:
		return l.reconcile(ctx, e, o, event, false, true)
	case e.restored != "":
		return l.park(ctx, e, o)
	}
	return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, ErrExpired, nil)
}
