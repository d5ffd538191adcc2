package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// Observe mode reaches the verdicts of Enforce on shadow claims, reports them, and then runs the handler all the same.

// overruleVerdict is called for each verdict on a claim that is not new. In observe mode it reports the verdict, and
// lets the handler run.
func (c *Core) overruleVerdict(ctx context.Context, d *delivery) {
	if c.identity.Shadow {
		c.tell(ctx, d, d.event(EventObserved))
		d.verdict = dedup.Proceed
	}
}

// overruleInvalidKey reports whether a message without a usable key is to be handled, as it is in observe mode.
func (c *Core) overruleInvalidKey(ctx context.Context, d *delivery) bool {
	if !c.identity.Shadow {
		return false
	}
	event := d.event(EventObserved)
	event.Class = dedup.ClassInvalidKey
	c.tell(ctx, d, event)
	// Something has to be claimed for the handler to have its transaction.
	_, _ = rand.Read(d.claim.ID[:]) // never fails
	return true
}

// mayBury reports whether the failures of a delivery are counted, and can make it a dead letter. Those of a call, and
// those in observe mode, are only returned.
func (c *Core) mayBury(d *delivery) bool { return !d.isCall() && !c.identity.Shadow }

// observe runs the handler regardless of the record or store errors, and reports what Enforce would have done.
// refused is why the delivery has no claim, or nil. Derived provider keys differ on each run, so they block nothing.
func (l *Leased) observe(ctx context.Context, e *leasedDelivery, refused error) Outcome {
	var o *owned
	if refused == nil && l.breaker.left() > 0 {
		refused = store.ErrUnavailable
	}
	if refused == nil {
		o, _, refused = l.claim(l.enter(ctx, e.delivery, claiming), e)
		l.leave(e.delivery, refused)
	}
	if o == nil {
		event := e.event(EventObserved)
		if refused != nil {
			event.Verdict, event.Class = "", l.classOf(refused)
		}
		l.tell(ctx, e.delivery, event)
	}
	e.verdict = dedup.Proceed
	handlerCtx, cancel := l.handlerContext(ctx)
	defer cancel(nil)
	handlerCtx, writes := l.openSettlement(handlerCtx)
	handlerCtx = provider.WithIntent(handlerCtx, provider.Intent{
		Consumer: l.config.Name, Key: dedup.Key{Scope: dedup.Global, ID: rand.Text()}, Generation: 1, Ledger: forgetful{}, Observed: true,
	})
	var err error
	if err = l.work(handlerCtx, e); err == nil {
		err = l.writeUnclaimed(ctx, writes.close())
	}
	if o != nil {
		l.settleShadow(ctx, o, e.answer.Code, err)
	}
	if err != nil {
		event := e.event(EventFailed)
		event.Class = l.classOf(err)
		return l.retryLater(ctx, e.delivery, event, err)
	}
	return l.ack(ctx, e.delivery, ackObserved, e.event(EventClaimed))
}

// writeUnclaimed runs a settlement's writes in a transaction with a random claim. It ignores the
// cancellation of ctx, because the effect has happened.
func (l *Leased) writeUnclaimed(ctx context.Context, write func(ctx context.Context) error) error {
	if write == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	claim := store.Claim{Consumer: l.identity}
	_, _ = rand.Read(claim.ID[:]) // never fails
	unit, _, err := l.store.Begin(ctx, claim)
	if err != nil {
		return l.explainUnsupported(ctx, err, adviseEnforce)
	}
	defer func() { _ = unit.Rollback(ctx) }() // after a commit it does nothing
	if err := write(unit.Context(ctx)); err != nil {
		return err
	}
	return unit.Commit(ctx)
}

// settleShadow records the first run's result for later verdicts. It is best effort.
func (l *Leased) settleShadow(ctx context.Context, o *owned, code int, failed error) {
	if failed != nil {
		_ = l.release(ctx, o, store.Release{Repeatable: true})
		return
	}
	answer := l.kept(ctx, store.Answer{Code: code, Omitted: store.OmittedByPolicy}, o.lease.ClaimID)
	_ = l.settle(ctx, o, store.Ending{Answer: answer}, nil)
}

// forgetful is a ledger that keeps nothing.
type forgetful struct{}

func (forgetful) Open(_ context.Context, call provider.Call) (string, error) { return call.Key, nil }

func (forgetful) Close(context.Context, provider.Call, provider.Outcome) error { return nil }

// A message that was handled in observe mode may be redelivered after the switch to Enforce. So one whose timestamp is from the
// time of observing is compared with its shadow claim. Later ones are not: the key that was on trial may have been wrong.

// observers is what a consumer knows of the processes that have run under its name in observe mode.
type observers struct {
	// none spares the deliveries of most consumers the mutex.
	none atomic.Bool

	mu    sync.Mutex
	until time.Time // no later message has been observed
	next  time.Time // of the next reading
}

// observedUntil reads the reports. An observer makes one when a message arrives, unless it has done so within reportEvery.
func (c *Core) observedUntil(ctx context.Context) time.Time {
	o := &c.observers
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Now().Before(o.next) {
		return o.until
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	reports, err := c.roles.ReportFinder.FindReports(ctx, c.config.Name, store.ReportsCurrent)
	for _, one := range reports {
		if until := one.At.Add(2*reportEvery + age.Skew); one.Consumer.Shadow && until.After(o.until) {
			o.until = until
		}
	}
	o.none.Store(err == nil && o.until.IsZero())
	if o.next = time.Now().Add(reportEvery); err != nil && !errors.Is(err, store.ErrNoRights) && !errors.Is(err, store.ErrNoTables) {
		o.next = time.Now().Add(reportTimeout)
	}
	return o.until
}

// shadowOf returns the shadow claim of a message that an observer may have handled.
func (c *Core) shadowOf(ctx context.Context, d *delivery) (shadow store.Claim, may bool) {
	switch {
	case c.observers.none.Load(), c.identity.Shadow, c.roles.ReportFinder == nil, d.stamp.IsZero():
		return shadow, false
	case !d.isCall() && d.message.isRedriven():
		return shadow, false
	case d.publishes: // an observer leaves that to the router, which may have failed after the commit
		return shadow, false
	case !d.stamp.Before(c.observedUntil(ctx)):
		return shadow, false
	}
	shadow, key := c.blankClaim(), d.key
	key.Scope = d.claim.Scope
	id, err := dedup.NewShadowClaimID(c.config.Name, key)
	shadow.ID, shadow.Scope, shadow.Consumer.Shadow = id, key.Scope, true
	return shadow, err == nil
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
	shadow, may := c.shadowOf(ctx, d)
	if !may {
		return false, nil
	}
	err = c.ask(ctx, func(ctx context.Context) error {
		unit, held, err := c.store.Begin(ctx, shadow)
		if unit != nil {
			_ = unit.Rollback(ctx) // it was only opened to look
		}
		yields = held != nil && c.yieldsTo(ctx, d, held)
		return err
	})
	return yields, err
}

// observedRecord returns the shadow record to which a message yields, or nil.
func (l *Leased) observedRecord(ctx context.Context, e *leasedDelivery) (held *store.HeldRecord, err error) {
	shadow, may := l.shadowOf(ctx, e.delivery)
	if !may {
		return nil, nil
	}
	err = l.ask(ctx, func(ctx context.Context) (err error) {
		held, err = l.store.Find(ctx, shadow.ID, "")
		return err
	})
	if held == nil || l.foreign(e, held) || !l.yieldsTo(ctx, e.delivery, &held.Held) {
		return nil, err
	}
	return held, nil
}
