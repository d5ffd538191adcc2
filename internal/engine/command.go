package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/money/partly"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// Somebody waits for the outcome of a saga's command. So one that fails permanently ends with an answer, and not as a dead
// letter. Its claim is completed then, with that answer as its only effect, and no policy or redrive runs it again.

// RefusalError is a permanent failure for which the handler has an answer.
type RefusalError struct {
	// Err is the failure.
	Err error
	// Answer writes the answer, in the transaction that ends the intent. None of the handler's own writes is in it.
	Answer func(ctx context.Context) error
	// Retried means that the intent may be asked for again under another key, which would repeat any call that has succeeded.
	Retried bool
}

func (e *RefusalError) Error() string { return e.Err.Error() }
func (e *RefusalError) Unwrap() error { return e.Err }

// refusalIn returns the refusal in the error of a message's run, or nil if the run must end as a dead letter.
func (c *Core) refusalIn(d *delivery, class dedup.Class, err error) *RefusalError {
	if class != dedup.ClassPermanent || !c.mayBury(d) || endedItself(err) || errors.Is(err, ErrAckedEarly) {
		return nil
	}
	refusal, _ := errors.AsType[*RefusalError](err)
	return refusal
}

func (e *RefusalError) run(ctx context.Context, _ store.Tracking) (store.Answer, error) {
	return store.Answer{}, e.Answer(ctx)
}

// answerRefusal ends an intent that has failed permanently, and whose calls all have a known outcome. If one has moved money, the
// saga must not take the command for refused, so it becomes a dead letter. write is a reconciler's, or nil.
func (l *Leased) answerRefusal(ctx context.Context, e *leasedDelivery, o *owned, event Event, refusal *RefusalError, write func(context.Context) error) Outcome {
	made, err := l.callsToEnd(ctx, o)
	if err == nil {
		failure := withEffects(refusal.Err, made)
		if done, is := errors.AsType[*partly.DoneError](failure); is && (done.Money || done.Last || refusal.Retried) {
			return l.bury(ctx, e, o, event, dedup.ClassPermanent, failure, write)
		}
		ending := l.ending(ctx, e, "", "refused: "+refusal.Error())
		err = l.settle(ctx, o, ending, inTurn(write, refusal.Answer))
	}
	if err != nil {
		released := l.release(ctx, o, store.Release{Counted: l.classOf(err).Counted(), Reason: l.storedText(e.delivery, refusal.Error())})
		return l.unavailable(ctx, e, l.classOf(err), errors.Join(err, released))
	}
	failpoint.Hit(failpoint.Settled)
	return l.ack(ctx, e.delivery, ackRefused, e.event(EventClaimed))
}

// Reconciled answers a message for which a reconciler has found a result, or else a permanent failure, in the transaction of ctx.
type Reconciled func(ctx context.Context, message feedback.Envelope, result []byte, failure error) error

// inTurn returns a write that makes first, unless that is nil, and then second.
func inTurn(first, second func(context.Context) error) func(context.Context) error {
	if first == nil {
		return second
	}
	return func(ctx context.Context) error {
		if err := first(ctx); err != nil {
			return err
		}
		return second(ctx)
	}
}

// reason returns the text of a failure for a delivery's dead letter.
func (c *Core) reason(d *delivery, err error) string {
	if stray, is := errors.AsType[strayError](err); is && d.isOlderThan(stray.retention) {
		err = fmt.Errorf("%w\n%w", err, letter.ErrOldEvent)
	}
	return letter.Reason(parked.Sealed(c.roles.Bounds().Encryption, err.Error(), d.claim.ID.IsZero(), d.sources()...), d.message.Metadata, c.service.Receiver)
}

// storedText returns the text of a failure for a record.
func (c *Core) storedText(d *delivery, text string) string {
	return parked.Sealed(c.roles.Bounds().Encryption, text, false, d.sources()...)
}

// Waits returns the error of a handler that has done nothing, and whose message must come again after a pause. Nothing has
// failed: the message is deferred, no attempt is counted, and the brake stays off.
func Waits(why error, pause time.Duration) error {
	return dedup.NotNow(dedup.NoEffect(dedup.RetryAfter(waitError{why.Error()}, pause)))
}

// waitError has only the text of its cause, whose marks must not count.
type waitError struct{ why string }

func (e waitError) Error() string { return "it waits: " + e.why }
func (waitError) Unwrap() error   { return ErrBusy }

func isWaiting(err error) bool {
	_, is := errors.AsType[waitError](err)
	return is
}

// AsksToWait reports whether a handler's error has both marks by which its message waits without having failed.
func AsksToWait(err error) bool {
	return dedup.DelayOf(err) > 0 && dedup.ClassOf(err) == dedup.ClassInfrastructure && !errors.Is(err, store.ErrUnavailable)
}

// Stray returns the error of a message that may be for nobody, such as an event without an instance. It is retried like a failure, but says
// nothing against the handler: the brake stays off, and it leaves half of the deferral to other messages. retention is for how long an
// instance is kept after its end.
func Stray(err error, retention time.Duration) error { return strayError{err, retention} }

type strayError struct {
	error
	retention time.Duration
}

func (e strayError) Unwrap() error { return e.error }

// isOlderThan reports whether a message has been with its broker, deferred or a dead letter for longer than a time.
func (d *delivery) isOlderThan(limit time.Duration) bool {
	t := d.times(context.Background())
	return slices.ContainsFunc([]time.Time{t.Stamp, t.Deferred, t.Failed}, func(at time.Time) bool { return !at.IsZero() && time.Since(at) > limit })
}

// classOfStray notes whether a failure is one of [Stray], and returns its class.
func (d *delivery) classOfStray(class dedup.Class, err error) dedup.Class {
	_, d.stray = errors.AsType[strayError](err)
	if d.stray && class.Counted() && d.deferral != nil && d.due() == nil && d.deferral.retrier.Room() < d.deferral.config.Limit/2 {
		return dedup.ClassPermanent
	}
	return class
}

// RestoredUntil returns the end of what the latest known restore has lost, or zero. It needs no I/O.
func (c *Core) RestoredUntil() time.Time { return c.restores.Known().Until }

// MayHaveBegun reports whether the intent that runs in ctx may have begun before this run, although its claim was free. sent is
// no later than its message.
func (c *Core) MayHaveBegun(ctx context.Context, sent time.Time) (bool, error) {
	state, lineage := c.restores.Known(), c.lineage()
	run := c.runIn(ctx)
	if state.Sign != "" || run == nil && !state.Until.IsZero() && sent.Add(-age.Skew).Before(state.Until) { // under a lease, a restore holds it until an operator knows
		return true, nil
	}
	if lineage != nil && len(lineage.Earlier) > 0 && (lineage.Until.IsZero() || sent.Add(-age.Skew).Before(lineage.Until)) {
		return true, nil
	}
	if run != nil && !run.fresh {
		return true, nil
	}
	return c.HasCalled(ctx)
}

// runIn returns the leased run of this consumer that ctx belongs to, or nil.
func (c *Core) runIn(ctx context.Context) *settlement {
	if run, is := ctx.Value(settlementKey{}).(*settlement); is && run.of == c && run.lease != nil {
		return run
	}
	return nil
}

// HasCalled reports whether the intent that runs in ctx has a provider call on record that may have had an effect.
func (c *Core) HasCalled(ctx context.Context) (bool, error) {
	run := c.runIn(ctx)
	if run == nil {
		return false, nil
	}
	made, err := run.calls.Calls(ctx, run.lease.ClaimID)
	return slices.ContainsFunc(made, func(one store.MadeCall) bool { return !one.Fate().Harmless() }), err // in any generation
}

// Undoer is a *[Transactional] or a *[Leased].
type Undoer interface {
	Undo(ctx context.Context, key dedup.Key) (Undoing, error)
}

// Undoing is what a compensation finds of the intent that it undoes.
type Undoing struct {
	// Prevented means that the intent has not succeeded, and never will run.
	Prevented bool
	// Released means that an operator has found it without effect before that.
	Released bool
	// Unknown means that its outcome is not known yet. Without either, it has succeeded, or its recovery path has abandoned it.
	Unknown bool
	// Partly names its calls if it may have moved money all the same, and is otherwise empty.
	Partly string
	// Answer is the stored answer of a leased intent that has succeeded.
	Answer store.Answer
}

// busyPause is how long a compensation pauses while its intent runs.
const busyPause = 500 * time.Millisecond

// waitIfBusy turns the error of Forestall into one of [Waits], if the intent is running.
func waitIfBusy(err error) error {
	if errors.Is(err, ErrBusy) {
		return Waits(errors.New("the command that it undoes is running"), busyPause)
	}
	return err
}

// Undo is [Transactional.Forestall] for the handler of a compensation, which should return its error.
func (c *Transactional) Undo(ctx context.Context, key dedup.Key) (Undoing, error) {
	never, err := c.Forestall(ctx, key)
	return Undoing{Prevented: never}, waitIfBusy(err)
}

// ForestallAlone is [Transactional.Forestall] in a transaction of its own, for a compensation that has none.
func (c *Transactional) ForestallAlone(ctx context.Context, key dedup.Key) error {
	own := dedup.Key{Scope: key.Scope, ID: dedup.JoinParts(key.ID, "forestalled")}
	_, outcome := c.Handle(ctx, Input{Key: own, Run: func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
		_, err := c.Forestall(ctx, key)
		return store.Answer{}, err
	}})
	return waitIfBusy(outcome.Err())
}

// Undo is [Leased.Forestall] for the handler of a compensation, which should return its error.
func (l *Leased) Undo(ctx context.Context, key dedup.Key) (Undoing, error) {
	never, err := l.Forestall(ctx, key)
	if err != nil {
		return Undoing{}, waitIfBusy(err)
	}
	if never {
		return l.prevented(ctx, key)
	}
	switch found, err := l.Lookup(ctx, key); {
	case err == nil, errors.Is(err, ErrExpired), errors.Is(err, ErrUnresolved) && l.config.Recovery.Path == dedup.Abandon:
		return Undoing{Answer: found.Answer}, nil
	case errors.Is(err, ErrUnresolved), errors.Is(err, ErrBusy), errors.Is(err, ErrFailedBefore): // the last has happened just now
		return Undoing{Unknown: true}, nil
	default:
		return Undoing{}, err
	}
}

// prevented looks at the calls of an intent that is forestalled.
func (l *Leased) prevented(ctx context.Context, key dedup.Key) (Undoing, error) {
	d := l.newDelivery(Input{Key: key})
	if err := l.admit(ctx, d); err != nil {
		return Undoing{}, err
	}
	made, err := l.store.Calls(ctx, d.claim.ID)
	if err != nil {
		return Undoing{}, err
	}
	found := Undoing{Prevented: true}
	if l.roles.Auditing != nil && !l.RestoredUntil().IsZero() {
		trail, err := l.roles.Auditing.Trail(ctx, store.TrailQuery{About: store.AboutRecord, ClaimID: d.claim.ID}, 1)
		if err != nil && !errors.Is(err, store.ErrNoRights) {
			return Undoing{}, err
		}
		found.Released = len(trail) > 0 && trail[0].Verb == string(store.ResolveReopened)
	}
	if done, is := errors.AsType[*partly.DoneError](withEffects(errors.New("the command has failed"), made)); is && (done.Money || done.Last) {
		found.Partly = done.Error()
	}
	return found, nil
}
