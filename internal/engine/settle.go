package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// settleSuccess records the success and runs write in the same transaction.
func (l *Leased) settleSuccess(ctx context.Context, e *leasedDelivery, o *owned, reason string, write func(ctx context.Context) error) Outcome {
	switch err := l.settle(ctx, o, l.ending(ctx, e, "", reason), write); {
	case errors.Is(err, store.ErrStale):
		e.superseded = true
		return l.park(ctx, e, o)
	case err != nil && l.isUnwritten(ctx, e, o, err):
		return l.settleFailure(ctx, e, o, e.unwritten(err), evidence{fresh: true})
	case err != nil:
		return l.settleFailure(ctx, e, o, &effectDone{err}, evidence{unsettled: true})
	}
	failpoint.Hit(failpoint.Settled)
	e.recorded = true
	if e.verdict == dedup.Replay {
		return l.ack(ctx, e.delivery, ackReconciled, e.event(EventReconciled))
	}
	return l.ack(ctx, e.delivery, ackSettled, e.event(EventClaimed))
}

// isUnwritten reports whether the failure of a settlement is that of its run; see [Input].Unwritten.
func (l *Leased) isUnwritten(ctx context.Context, e *leasedDelivery, o *owned, err error) bool {
	class := l.classOf(err)
	if e.unwritten == nil || !class.Counted() && class != dedup.ClassPermanent || errors.Is(err, dedup.ErrLeaseLost) || endedItself(err) || cantSettle(err) {
		return false
	}
	made, err := l.callsToEnd(ctx, o)
	return err == nil && !mayHaveEffect(made, o.lease.Generation)
}

// effectDone wraps a settlement error. The handler has succeeded, so the error implies nothing about the effect.
type effectDone struct{ err error }

func (e *effectDone) Error() string {
	if errors.Is(e.err, dedup.ErrLeaseLost) { // its new owner may have booked it
		return "settle: " + e.err.Error()
	}
	return parked.Unbooked + e.err.Error()
}

func (e *effectDone) Unwrap() error { return e.err }

// unresolvedError is an [ErrUnresolved] of which more is known.
type unresolvedError string

func (e unresolvedError) Error() string { return string(e) }
func (unresolvedError) Unwrap() error   { return ErrUnresolved }

// unresolved returns the error for a parked record with this reason.
func unresolved(reason string) error {
	if parked.IsUnbooked(reason) || parked.IsSuperseded(reason) || parked.IsRestored(reason) || parked.IsForOperator(reason) {
		return unresolvedError(reason)
	}
	return ErrUnresolved
}

// wasFinal reports whether the last run has met an error that its provider repeats for the keys of this generation.
func (e *leasedDelivery) wasFinal() bool { return e.before != nil && parked.IsFinal(e.before.Reason) }

// stillFinal keeps a later reason from hiding that. The reason of a restore is compared as a whole, so it stays as it is.
func (e *leasedDelivery) stillFinal(err error) error {
	if !e.wasFinal() || e.restored != "" || parked.IsFinal(err.Error()) {
		return err
	}
	return fmt.Errorf("%w; %s", err, provider.ErrFinalError.Error())
}

// stillUnbooked keeps a later failure from hiding that an earlier run has succeeded.
func (e *leasedDelivery) stillUnbooked(err error) error {
	if e.unbooked == "" || parked.IsUnbooked(err.Error()) {
		return err
	}
	return fmt.Errorf("%sits retry has failed: %w", parked.Unbooked, err)
}

// settleFailure ends a run that has failed.
func (l *Leased) settleFailure(ctx context.Context, e *leasedDelivery, o *owned, err error, seen evidence) Outcome {
	event := e.event(EventFailed)
	event.Class = l.unlessSelfCancelled(ctx, e.delivery, l.classOf(err))
	if errors.Is(err, provider.ErrWindowOver) {
		e.fault = FaultWindowOver
	}
	if errors.Is(err, dedup.ErrLeaseLost) {
		event.Kind, event.Class = EventLeaseLost, ""
		return l.retryLater(ctx, e.delivery, event, err)
	}
	err = e.stillUnbooked(err)
	if event.Class.Counted() || event.Class == dedup.ClassPermanent {
		event.Attempts = o.lease.Attempts + 1
	}
	class := event.Class
	if !e.isCall() {
		class = class.After(event.Attempts, l.config.MaxAttempts)
	}
	harmless := dedup.HadNoEffect(err) && seen.fresh && !seen.unsettled
	said := class == dedup.ClassPermanent && (harmless || !errors.Is(err, ErrAckedEarly)) || class == dedup.ClassExhausted && harmless
	inVain := errors.Is(err, provider.ErrWindowOver) || errors.Is(err, provider.ErrFinalError) // no retry can succeed
	inVain = inVain || cantSettle(err) && !harmless && !said
	switch {
	case inVain && l.config.Recovery.Path == dedup.SafeToRepeat:
		return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
	case class.Final() && said && e.unbooked == "" && l.knowsAll(ctx, o, seen):
		if refusal := l.refusalIn(e.delivery, class, err); refusal != nil {
			return l.answerRefusal(ctx, e, o, event, refusal, nil)
		}
		return l.bury(ctx, e, o, event, class, err, nil)
	case class.Final():
		return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
	case class == dedup.ClassInfrastructure:
		event.Kind = EventUnavailable
	}
	release := store.Release{Repeatable: harmless, Counted: event.Class.Counted(), Reason: l.storedText(e.delivery, err.Error()) + e.cleared}
	if e.repeatsLost && dedup.HadNoEffect(err) && !seen.unsettled { // as a refund that has met its charge; a restore would hold it again
		release.Repeatable, release.Reason = true, store.Repeated
	}
	released := l.release(ctx, o, release)
	return l.retryLater(ctx, e.delivery, event, errors.Join(err, released))
}

// bury records the intent as FAILED, dead-letters the message and runs write, in one transaction. Without a
// message it returns err.
func (l *Leased) bury(ctx context.Context, e *leasedDelivery, o *owned, event Event, class dedup.Class, err error, write func(ctx context.Context) error) Outcome {
	event.Class = class
	ending := l.ending(ctx, e, class, err.Error())
	if !e.isCall() {
		letter := l.letterOfRun(e.delivery)
		letter.Class, letter.Reason, letter.Attempts = class, l.reason(e.delivery, err), event.Attempts
		if errors.Is(err, ErrExpired) || e.superseded || e.restored != "" { // it has not run
			letter.Holds = nil
		}
		ending.Letter = &letter
	}
	if settleErr := l.settle(ctx, o, ending, write); settleErr != nil {
		event.Kind = EventUnavailable
		_ = l.release(ctx, o, store.Release{Counted: true, Reason: l.storedText(e.delivery, err.Error())}) // else the lease runs out
		return l.retryLater(ctx, e.delivery, event, errors.Join(err, settleErr))
	}
	failpoint.Hit(failpoint.Settled)
	if e.isCall() {
		e.failed = new(event)
		l.tell(ctx, e.delivery, event)
		e.recorded = class != dedup.ClassIndeterminate
		if !e.recorded && !errors.Is(err, ErrUnresolved) {
			err = fmt.Errorf("%w: %w", ErrUnresolved, err)
		}
		return nacked(err)
	}
	event.Kind = EventDead
	l.logDeadLetter(ctx, e.delivery, event, err)
	if cause, ok := strings.CutPrefix(err.Error(), parked.Unbooked); ok {
		facts := append([]any{"claim", e.claim.ID.String(), "cause", mask.Without(mask.Pattern(cause), e.sources()...)}, l.roles.Next("dead", "causes")...)
		l.LogFault(ctx, slog.LevelError, "payment or other call went through, and is not booked", facts...)
	}
	return l.ack(ctx, e.delivery, ackDeadLetter, event)
}
