package consumer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// Recovery decides what happens to an intent whose outcome is unknown: its process died, its lease was
// lost, or its handler returned an error marked by neither [dedup.Permanent] nor [dedup.NoEffect]. No
// Recovery retries blindly. The zero Recovery is invalid.
type Recovery struct {
	path   dedup.Recovery
	window time.Duration
	ask    Reconciler
}

// SafeToRepeat is for effects that the provider deduplicates by key for window after the first try. Within
// the window the handler is rerun. After the window, or a message's last attempt, the intent is parked.
// Calls through package dedup/provider are also limited by their provider's own window.
//
// If a rerun fails, the outcome of the first run stays unknown, unless the rerun fails permanently, calls
// were made through package dedup/provider, and it repeated every call that may have had an effect.
func SafeToRepeat(window time.Duration) Recovery {
	return Recovery{path: dedup.SafeToRepeat, window: window}
}

// Reconcile calls ask to determine the outcome before anything is repeated. The intent is parked if the
// outcome is still unknown after a message's last attempt.
func Reconcile(ask Reconciler) Recovery { return Recovery{path: dedup.Reconcile, ask: ask} }

// Manual parks the intent for an operator: its record is FAILED as indeterminate, and a message is dead-lettered.
func Manual() Recovery { return Recovery{path: dedup.Manual} }

// Abandon drops the intent: its record is FAILED as indeterminate, and a message is acked.
func Abandon() Recovery { return Recovery{path: dedup.Abandon} }

// follow takes the recovery path of a record whose last run has an unknown outcome.
func (l *Leased) follow(ctx context.Context, e *effort, o *owned) error {
	event := e.event(EventFailed)
	event.Attempts = o.lease.Attempts
	left := math.MaxInt // only messages have an attempt limit
	if e.letter != nil {
		left = l.config.MaxAttempts - o.lease.Attempts
	}
	switch l.config.Recovery.path {
	case dedup.SafeToRepeat:
		// The last owner may have died before this check.
		forgotten, err := l.forgotten(ctx, e.delivery)
		if err != nil {
			released := l.release(ctx, o, store.Release{Reason: "could not tell whether it is new"})
			return l.unavailable(ctx, e, l.classOf(err), errors.Join(err, released))
		}
		if forgotten {
			return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, ErrExpired, nil)
		}
		if o.lease.Age+l.config.HandlerTimeout <= l.config.Recovery.window && left > 0 {
			return l.run(ctx, e, o, false)
		}
		if left > 0 {
			e.fault = FaultWindowOver
		}
	case dedup.Reconcile:
		if left >= 0 { // below zero, the last reconciler call crashed or panicked
			return l.reconcile(ctx, e, o, event, left == 0)
		}
	case dedup.Abandon:
		return l.abandon(ctx, e, o, event)
	}
	return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, ErrUnresolved, nil)
}

// abandon records that the outcome is unknown, and acks a message.
func (l *Leased) abandon(ctx context.Context, e *effort, o *owned, event Event) error {
	ending := store.Ending{Class: dedup.ClassIndeterminate, Reason: ErrUnresolved.Error()}
	if err := l.settle(ctx, o, ending, nil); err != nil {
		return l.unavailable(ctx, e, l.classOf(err), err)
	}
	event.Kind, event.Class = EventAbandoned, dedup.ClassIndeterminate
	l.tell(ctx, e.delivery, event)
	if e.letter == nil {
		e.failed = event
		return ErrUnresolved
	}
	l.logAbandoned(ctx, e.delivery, event)
	return nil
}

// reconcile calls the reconciler and applies its finding. If last is set and the outcome stays unknown, the
// message is dead-lettered.
func (l *Leased) reconcile(ctx context.Context, e *effort, o *owned, event Event, last bool) error {
	found, write, err := l.askReconciler(ctx, e, o)
	if err != nil {
		event.Class = l.classOf(err)
		counted := event.Class != dedup.ClassInfrastructure && event.Class != dedup.ClassCanceled
		if counted && last {
			return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
		}
		if event.Class == dedup.ClassInfrastructure {
			event.Kind = EventUnavailable
		}
		released := l.release(ctx, o, store.Release{Counted: counted, Reason: err.Error()})
		return l.nack(ctx, e.delivery, event, errors.Join(ErrUnresolved, err, released))
	}
	if found.verb == store.ResolveReopened {
		return l.run(ctx, e, o, true)
	}
	e.answer, e.found = found.answer, found
	if found.verb == store.ResolveFailed {
		return l.bury(ctx, e, o, event, dedup.ClassPermanent, fmt.Errorf("%w: %s", ErrFailedBefore, found.why), write)
	}
	e.verdict = dedup.Replay
	return l.settleSuccess(ctx, e, o, found.why, write)
}

// askReconciler calls the reconciler under the lease, and returns its finding and its writes.
func (l *Leased) askReconciler(ctx context.Context, e *effort, o *owned) (found Finding, write func(ctx context.Context) error, err error) {
	asking, cancel := l.handlerContext(ctx)
	defer cancel(nil)
	made, err := l.store.Calls(asking, e.claim.ID)
	if err != nil {
		return found, nil, err
	}
	l.whileBeating(asking, o, cancel, func() {
		found, write, err = l.find(asking, l.config.Recovery.ask, Pending{ClaimID: e.claim.ID, Key: e.key, Generation: o.lease.Generation, Calls: made}, o.lease.Namespace, false)
	})
	if err == nil && found.verb == store.ResolveReopened {
		err = l.store.DismissCalls(asking, o.lease, reconciler, found.why)
	}
	if err != nil {
		err = l.blame(asking, e.delivery, err, nil)
	}
	return found, write, err
}

// find calls a reconciler and collects its writes. The intent has no ledger: references can be derived from
// it, but calls with an effect are refused. withheld means that pending.Key holds digests.
func (l *Leased) find(ctx context.Context, ask Reconciler, pending Pending, namespace string, withheld bool) (found Finding, write func(ctx context.Context) error, err error) {
	var writes settlement
	ctx = context.WithValue(ctx, settlementKey{}, &writes)
	if withheld {
		// Invariant: no reference is derived from digests. It would match no payment, and so allow a second one.
		ctx = provider.WithReferences(ctx, pending.references())
	} else {
		ctx = provider.WithIntent(ctx, provider.Intent{Consumer: l.config.Name, Key: pending.Key, Generation: pending.Generation, Namespace: namespace})
	}
	found, err = ask.Reconcile(ctx, pending)
	write = writes.close()
	switch {
	case err == nil && found.verb == "":
		err = errStillUnknown
	case found.verb == store.ResolveReopened:
		write = nil // there is no effect to record
	}
	return found, write, err
}

func (r Recovery) check(handlerTimeout time.Duration) error {
	switch {
	case r.path == dedup.SafeToRepeat && r.window <= handlerTimeout:
		return fmt.Errorf("Recovery: SafeToRepeat: window %v does not exceed HandlerTimeout %v", r.window, handlerTimeout)
	case r.path == dedup.Reconcile && r.ask == nil:
		return errors.New("Recovery: Reconcile: missing Reconciler")
	}
	return nil
}

// Reconciler determines an unknown outcome by querying the external system.
type Reconciler interface {
	// Reconcile determines the outcome of one intent. After an error the outcome stays unknown, and Reconcile is
	// called again later. ctx ends after the HandlerTimeout. As in the handler, use [Settle] for database writes that
	// belong to the effect. provider.Reference returns the same value as in the handler. In a [Reconciliation] with
	// WithholdKeys, it fails with provider.ErrNoReference for a step without a stored reference.
	Reconcile(ctx context.Context, pending Pending) (Finding, error)
}

// ReconcilerFunc adapts a function to a [Reconciler].
type ReconcilerFunc func(ctx context.Context, pending Pending) (Finding, error)

// Reconcile calls f.
func (f ReconcilerFunc) Reconcile(ctx context.Context, pending Pending) (Finding, error) {
	return f(ctx, pending)
}

// Pending is an intent whose outcome is unknown.
type Pending struct {
	// ClaimID identifies the intent's record.
	ClaimID dedup.ClaimID
	// Key is the intent's key. With WithholdKeys, a [Reconciliation] passes digests instead.
	Key dedup.Key
	// Generation counts the permitted executions, from 1.
	Generation int
	// Calls are the provider calls made for the intent, with their provider keys.
	Calls []store.MadeCall
}

// references returns the stored references of the current generation, by step.
func (p Pending) references() map[string]string {
	byStep := make(map[string]string)
	for _, call := range p.Calls {
		if call.Generation == p.Generation && call.Reference != "" {
			byStep[call.Step] = call.Reference
		}
	}
	return byStep
}

// Finding is the result of a [Reconciler]. The zero Finding means that the outcome is still unknown.
type Finding struct {
	verb   store.Verb
	answer store.Answer
	why    string
}

// TookEffect returns the finding that the intent took effect; later duplicates get answer. why is stored
// for operators and must be 1 to 255 bytes of UTF-8.
func TookEffect(answer store.Answer, why string) Finding {
	return finding(store.ResolveCompleted, answer, why)
}

// FailedPermanently returns the finding that the intent failed permanently; later duplicates get answer.
func FailedPermanently(answer store.Answer, why string) Finding {
	return finding(store.ResolveFailed, answer, why)
}

// NothingHappened returns the finding that there is no effect and none in flight, so the handler may run again.
func NothingHappened(why string) Finding {
	return finding(store.ResolveReopened, store.Answer{}, why)
}

// finding replaces an invalid reason, so that the finding can always be recorded.
func finding(verb store.Verb, answer store.Answer, why string) Finding {
	if (store.Order{Who: "reconciler", Why: why}).Validate() != nil {
		why = fmt.Sprintf("the reconciler's reason can't be kept: %d bytes", len(why))
	}
	return Finding{verb, answer, why}
}

// errStillUnknown is the error for a zero Finding.
var errStillUnknown = errors.New("reconciler does not know yet what happened")
