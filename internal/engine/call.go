package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Lookup returns the stored result for key without running anything. consumer.Leased.Lookup describes the errors.
func (l *Leased) Lookup(ctx context.Context, key dedup.Key) (Result, error) {
	e := l.newLeasedDelivery(Input{Key: key})
	if err := l.admit(ctx, e.delivery); err != nil {
		return Result{}, fmt.Errorf("consumer %s: %w", l.config.Name, err)
	}
	scope, _ := l.recordClaim(e).KeptKey()
	held, err := l.store.Find(ctx, e.claim.ID, scope)
	if erased := erasedScope(e.key); err == nil && held == nil && erased != scope {
		held, err = l.store.Find(ctx, e.claim.ID, erased)
	}
	if err != nil {
		return Result{}, err
	}
	if held == nil && l.endpoint != nil {
		return Result{}, l.endpoint.whyUnknown(ctx, e)
	}
	if held == nil {
		return Result{}, ErrUnknownKey
	}
	e.verdict = dedup.Decide(held.Record, e.claim.Fingerprint, held.Now)
	switch e.verdict {
	case dedup.Busy, dedup.Recover, dedup.Retry:
		e.verdict = dedup.Busy
		return Result{Verdict: e.verdict}, dedup.RetryAfter(ErrBusy, held.Record.LockedUntil.Sub(held.Now))
	}
	err = l.replay(ctx, e, held)
	return Result{Verdict: e.verdict, Answer: e.answer}, err
}

// Perform is Handle for a call whose caller acts on the outcome, which is therefore final. consumer.Leased.Perform describes
// the classes.
func (l *Leased) Perform(ctx context.Context, in Input) (store.Answer, dedup.Class, error) {
	e := l.newLeasedDelivery(in)
	e.relied = true
	err := l.deliver(ctx, e.delivery, func(ctx context.Context, invalid error) Outcome { return l.handle(ctx, e, invalid) }).Err()
	switch {
	case e.invalid:
		return store.Answer{}, dedup.ClassInvalidKey, err
	case err == nil:
		return e.answer, "", nil
	case e.class() != dedup.ClassPermanent || l.identity.Shadow:
		return e.answer, e.class(), err
	}
	made, unread := l.store.Calls(ctx, e.claim.ID)
	if unread != nil {
		return store.Answer{}, dedup.ClassInfrastructure, fmt.Errorf("consumer %s: %w", l.config.Name, unread)
	}
	return e.answer, dedup.ClassPermanent, withEffects(err, made)
}

// class returns the class of a delivery that ended in an error.
//
// Invariant: it uses the reported event, not the error, which may come from another consumer that the handler called.
func (e *leasedDelivery) class() dedup.Class {
	failed := cmp.Or(e.failed, &Event{})
	switch failed.Kind {
	case EventBusy, EventFlooded, EventLeaseLost, EventUnavailable:
		return dedup.ClassInfrastructure
	}
	class := failed.Class
	if e.verdict == dedup.Recover && !e.recorded && class != dedup.ClassCanceled {
		return dedup.ClassIndeterminate // regardless of why the reconciler failed
	}
	return class
}
