package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// A message that was handled in observe mode may return after the switch to Enforce. So messages are compared with their shadow claims
// for as long as those are kept, unless the key that was on trial has visibly changed.

// observers is what a consumer knows of the processes that have run under its name in observe mode.
type observers struct {
	// none spares the deliveries of most consumers the mutex.
	none atomic.Bool
	// transactional means that some had no lease, as when a program finds out only then that its handler needs one.
	transactional atomic.Bool

	mu     sync.Mutex
	until  time.Time // no later message has been observed
	unread error     // why the last reading has failed
	next   time.Time // of the next reading
}

// observedUntil reads the reports. An observer makes one when a message arrives, unless it has done so within reportEvery.
func (c *Core) observedUntil(ctx context.Context) (time.Time, error) {
	o := &c.observers
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Now().Before(o.next) {
		return o.until, o.unread
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	reports, err := c.roles.ReportFinder.FindReports(ctx, c.config.Name, store.ReportsCurrent)
	for _, one := range reports {
		if trial := one.Settings.Key; trial != "" && c.config.KeyText != "" && trial != c.config.KeyText {
			continue
		}
		if until := one.At.Add(2*reportEvery + age.Skew); one.Consumer.Shadow && until.After(o.until) {
			o.until = until
		}
		if one.Consumer.Shadow && one.Settings.Path != "leased" {
			o.transactional.Store(true)
		}
	}
	o.none.Store(err == nil && o.until.IsZero())
	o.unread, o.next = nil, time.Now().Add(reportEvery)
	if err != nil && !errors.Is(err, store.ErrNoRights) && !errors.Is(err, store.ErrNoTables) {
		o.unread, o.next = fmt.Errorf("%w: read when observe mode has ended: %w", store.ErrUnavailable, err), time.Now().Add(reportTimeout)
	}
	return o.until, o.unread
}

// shadowOf returns the shadow claim of a message that an observer may have handled. With a doubt, it is unknown whether that claim
// counts. The message must then wait if the claim exists, so a store that can't read the reports holds up no other.
func (c *Core) shadowOf(ctx context.Context, d *delivery) (shadow store.Claim, may bool, doubt error) {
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
	until, doubt := c.observedUntil(ctx)
	if !until.IsZero() && (time.Since(until) <= c.retention() || !d.stamp.IsZero() && d.stamp.Before(until)) {
		doubt = nil
	} else if doubt == nil {
		return shadow, false, nil
	}
	shadow, key := c.blankClaim(), d.key
	key.Scope = d.claim.Scope
	id, err := dedup.NewShadowClaimID(c.config.Name, key)
	shadow.ID, shadow.Scope, shadow.Consumer.Shadow = id, key.Scope, true
	return shadow, err == nil, doubt
}

// yieldsTo reports whether an observer has handled a message with this key, or is doing so. It then sets the verdict.
func (c *Core) yieldsTo(ctx context.Context, d *delivery, shadow *store.Held) bool {
	verdict := c.decide(ctx, d, shadow.Record, shadow.Now)
	if verdict != dedup.Replay && verdict != dedup.Busy && (verdict != dedup.KeyReused || shadow.Record.Status == dedup.Failed) {
		return false
	}
	d.verdict, d.turn = verdict, store.Turn{}
	return true
}

// wasObserved is yieldsTo for a transactional consumer. It comes before the claim, since it needs a connection.
func (c *Transactional) wasObserved(ctx context.Context, d *delivery) (yields bool, err error) {
	shadow, may, doubt := c.shadowOf(ctx, d)
	if !may {
		return false, nil
	}
	held, err := c.findShadow(ctx, shadow)
	if held != nil && doubt != nil {
		return false, doubt
	}
	return held != nil && c.yieldsTo(ctx, d, held), err
}

// findShadow returns the claim of a transactional observer, or nil.
func (c *Core) findShadow(ctx context.Context, shadow store.Claim) (held *store.Held, err error) {
	err = c.ask(ctx, func(ctx context.Context) (err error) {
		var unit store.Unit
		if unit, held, err = c.store.Begin(ctx, shadow); unit != nil {
			_ = unit.Rollback(ctx) // it was only opened to look
		}
		if isUnsupported(err) { // so it has none
			return nil
		}
		return err
	})
	return held, err
}

// observedRecord returns the shadow record to which a message yields, or nil.
func (l *Leased) observedRecord(ctx context.Context, e *leasedDelivery) (held *store.HeldRecord, err error) {
	shadow, may, doubt := l.shadowOf(ctx, e.delivery)
	if !may {
		return nil, nil
	}
	err = l.ask(ctx, func(ctx context.Context) (err error) {
		held, err = l.store.Find(ctx, shadow.ID, "")
		return err
	})
	if held == nil && err == nil && !e.isCall() && (doubt != nil || l.observers.transactional.Load()) {
		var claim *store.Held
		if claim, err = l.findShadow(ctx, shadow); claim != nil {
			held = &store.HeldRecord{Held: *claim}
		}
	}
	if held != nil && doubt != nil {
		return nil, doubt
	}
	if held == nil || l.foreign(e, held) || !l.yieldsTo(ctx, e.delivery, &held.Held) {
		return nil, err
	}
	return held, nil
}
