package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// A message that was handled in observe mode may be redelivered after the switch to Enforce. So one whose timestamp is from the
// time of observing is compared with its shadow claim. Later ones are not: the key that was on trial may have been wrong.

// undatedWithin is how long after the last observer a message is compared whose timestamp is missing or in the future. It is ample for
// a deployment, and for the redelivery of what the observer had not acked.
const undatedWithin = time.Hour

// observers is what a consumer knows of the processes that have run under its name in observe mode.
type observers struct {
	// none spares the deliveries of most consumers the mutex.
	none atomic.Bool
	// transactional means that some had no lease, as when a program finds out only then that its handler needs one.
	transactional atomic.Bool

	mu    sync.Mutex
	until time.Time // no later message has been observed
	next  time.Time // of the next reading
}

// observedUntil reads the reports. An observer makes one when a message arrives, unless it has done so within reportEvery. It fails
// only in an outage: a store that is slow, or refuses the reports, must not stop the consumer.
func (c *Core) observedUntil(ctx context.Context) (time.Time, error) {
	o := &c.observers
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Now().Before(o.next) {
		return o.until, nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	reports, err := c.roles.ReportFinder.FindReports(ctx, c.config.Name, store.ReportsCurrent)
	unprepared := errors.Is(err, store.ErrNoRights) || errors.Is(err, store.ErrNoTables)
	if errors.Is(err, store.ErrUnavailable) && !unprepared && ctx.Err() == nil {
		return o.until, c.ask(ctx, func(context.Context) error { return err }) // which tells the breaker
	}
	for _, one := range reports {
		if until := one.At.Add(2*reportEvery + age.Skew); one.Consumer.Shadow && until.After(o.until) {
			o.until = until
		}
		if one.Consumer.Shadow && one.Settings.Path != "leased" {
			o.transactional.Store(true)
		}
	}
	o.none.Store(err == nil && o.until.IsZero())
	if o.next = time.Now().Add(reportEvery); err != nil && !unprepared {
		o.next = time.Now().Add(reportTimeout)
	}
	return o.until, nil
}

// shadowOf returns the shadow claim of a message that an observer may have handled.
func (c *Core) shadowOf(ctx context.Context, d *delivery) (shadow store.Claim, may bool, _ error) {
	switch {
	case c.observers.none.Load(), c.identity.Shadow, c.roles.ReportFinder == nil:
		return shadow, false, nil
	case !d.isCall() && d.message.isRedriven():
		return shadow, false, nil
	case d.publishes: // an observer leaves that to the router, which may have failed after the commit
		return shadow, false, nil
	case d.stamp.IsZero() && d.isCall() && c.config.Front != "": // an observer keeps no answer that a client could get
		return shadow, false, nil
	}
	until, err := c.observedUntil(ctx)
	if undated := d.stamp.IsZero() || time.Until(d.stamp) > age.Skew; err != nil || undated && time.Since(until) > undatedWithin || !undated && !d.stamp.Before(until) {
		return shadow, false, err
	}
	shadow, key := c.blankClaim(), d.key
	key.Scope = d.claim.Scope
	id, err := dedup.NewShadowClaimID(c.config.Name, key)
	shadow.ID, shadow.Scope, shadow.Consumer.Shadow = id, key.Scope, true
	return shadow, err == nil, nil
}

// yieldsTo reports whether an observer has handled the message, or is doing so. It then sets the verdict.
func (c *Core) yieldsTo(ctx context.Context, d *delivery, shadow *store.Held) bool {
	verdict := c.decide(ctx, d, shadow.Record, shadow.Now)
	if verdict != dedup.Replay && verdict != dedup.Busy {
		return false
	}
	d.verdict, d.turn = verdict, store.Turn{}
	return true
}

// wasObserved is yieldsTo for a transactional consumer. It comes before the claim, since it needs a connection.
func (c *Transactional) wasObserved(ctx context.Context, d *delivery) (yields bool, err error) {
	shadow, may, err := c.shadowOf(ctx, d)
	if !may {
		return false, err
	}
	held, err := c.findShadow(ctx, shadow)
	return held != nil && c.yieldsTo(ctx, d, held), err
}

// findShadow returns the claim of a transactional observer, or nil.
func (c *Core) findShadow(ctx context.Context, shadow store.Claim) (held *store.Held, err error) {
	err = c.ask(ctx, func(ctx context.Context) (err error) {
		var unit store.Unit
		if unit, held, err = c.store.Begin(ctx, shadow); unit != nil {
			_ = unit.Rollback(ctx) // it was only opened to look
		}
		return err
	})
	return held, err
}

// observedRecord returns the shadow record to which a message yields, or nil.
func (l *Leased) observedRecord(ctx context.Context, e *leasedDelivery) (held *store.HeldRecord, err error) {
	shadow, may, err := l.shadowOf(ctx, e.delivery)
	if !may {
		return nil, err
	}
	err = l.ask(ctx, func(ctx context.Context) (err error) {
		held, err = l.store.Find(ctx, shadow.ID, "")
		return err
	})
	if held == nil && err == nil && !e.isCall() && l.observers.transactional.Load() {
		var claim *store.Held
		if claim, err = l.findShadow(ctx, shadow); claim != nil {
			held = &store.HeldRecord{Held: *claim}
		}
	}
	if held == nil || l.foreign(e, held) || !l.yieldsTo(ctx, e.delivery, &held.Held) {
		return nil, err
	}
	return held, nil
}
