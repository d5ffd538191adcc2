package saga

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// An answer is late if its instance has passed the action. It may be the first, after a timeout. Or a restore has made the receiver
// handle the command again, perhaps with the other outcome.

// lateAnswer is an answer with what its headers say.
type lateAnswer struct {
	*message.Message
	to   address.Address
	said outcome
	// isRestored means that its instance may have had a run that a restore has lost.
	isRestored bool
}

// errHarmless rolls back the change for an answer that is acked although its instance has passed the step.
var errHarmless = errors.New("answer is late, and does no harm")

// mustUndoError rolls back the change for an answer that needs a compensation. The instance stays as it is: it may have ended, and
// has only its steps so far in Done.
type mustUndoError struct {
	of       *definition
	instance store.Saga
}

func (*mustUndoError) Error() string { return "a refused step has taken effect after all" }

var errContradicts = fmt.Errorf("%w: %w", letter.ErrContradicts, ErrNotAwaited)

// takeLate returns what a late answer does to an instance.
func (r *Runner) takeLate(ctx context.Context, d *definition, current store.Saga, in lateAnswer) (outcome, error) {
	log, err := r.store.SagaLog(ctx, current.ID, longestLog)
	if err != nil {
		return outcome{}, err
	}
	to, now, before := in.to, in.said.what, outcomeIn(log, in.to)
	at, back := d.plan.index(to.Step), d.plan.hasTurnedBack(current.SagaState)
	switch {
	case before == refused && now == succeeded:
		return d.afterAllDone(ctx, current, in)
	case before == refused && slices.ContainsFunc(log, func(one store.SagaEntry) bool { return one.Reason == noteAfterAll(to) }):
		return outcome{}, errContradicts
	case to.Undo > 0 && before == "" && outcomeIn(log, to.Action()) == refused && now == succeeded: // it is from undoLate
		return outcome{}, errHarmless
	case to.Undo > 0 && now == refused && (before == succeeded || outcomeIn(log, to.Action()) == refused):
		return outcome{}, errContradicts
	case now == refused && before == succeeded && to.Began != began(current) && (lostRun{log: log}).began() == "": // the success was that of another command
		return outcome{}, errHarmless
	case to.Undo == 0 && now == refused && !back && slices.Contains(current.Done, store.DoneStep{Name: to.Step, Generation: to.Generation}):
		if _, err := d.plan.advance(current.SagaState, turned); err == nil && before == succeeded && !in.isRestored {
			return outcome{what: turned, err: fmt.Errorf("step %s was done, and is now %w", to.Step, in.said.err)}, nil
		}
		return outcome{}, fmt.Errorf("%w: %w", letter.ErrRefusedAfterAll, ErrNotAwaited)
	case in.Metadata[address.Guarded] != "":
		return outcome{}, errHarmless
	case to.Undo == 0 && now == succeeded && d.plan[at].Undo != "" && (current.Status == store.SagaRolledBack || current.Undoing && d.plan.index(current.Step) < at):
		return outcome{}, fmt.Errorf("%w: %w", letter.ErrAfterUndoing, ErrNotAwaited)
	}
	return outcome{}, fmt.Errorf("%w\n%w", ErrNotAwaited, letter.ErrNeedless)
}

// outcomeIn returns the one that an instance's log has for an action: succeeded, refused or none. Each refusal ends a generation.
func outcomeIn(log []store.SagaEntry, of address.Address) event {
	left := of.Generation
	if of.Undo > 0 {
		left = of.Undo
	}
	for _, one := range log {
		switch what := event(one.Event); {
		case one.Step != of.Step || one.Undoing != (of.Undo > 0), what != succeeded && what != refused:
		case left == 1:
			return what
		case what == refused:
			left--
		}
	}
	return ""
}

// noteAfterAll is what the log says when a success has overruled the refusal of an action.
//
// Invariant: the text is stored, so it never changes.
func noteAfterAll(to address.Address) string {
	what, try := "step", to.Generation
	if to.Undo > 0 {
		what, try = "the undoing of step", to.Undo
	}
	return fmt.Sprintf("its receiver had refused try %d of %s %s, and has done it after all", try, what, to.Step)
}

// afterAllDone returns what becomes of an instance when an action that was refused has taken effect.
func (d *definition) afterAllDone(ctx context.Context, current store.Saga, in lateAnswer) (out outcome, err error) {
	to, rule := in.to, d.plan[d.plan.index(in.to.Step)]
	generation := to.Generation
	if to.Undo > 0 {
		generation = to.Undo
	}
	isParkedForIt := current.Status.Parked() && current.Step == to.Step && current.Undoing == (to.Undo > 0) && current.Generation == generation+1 && !current.Sent
	switch {
	case current.Unreadable != nil:
		return out, dedup.NotNow(current.Unreadable)
	case isParkedForIt:
		out = outcome{what: marked, note: noteAfterAll(to)}
		out.data, err = d.action(current.SagaState).receive(resume(ctx, current), current.Data, in.Message)
		if dedup.ClassOf(err) == dedup.ClassPermanent {
			err = errContradicts
		}
		return out, err
	case to.Undo > 0, !d.plan.hasTurnedBack(current.SagaState), current.Key.Scope == erasedScope && string(current.Data) == "null":
	case rule.Harmless:
		return out, errHarmless
	case rule.Undo == commanded:
		return out, &mustUndoError{d, current}
	}
	return out, errContradicts
}

// erasedScope is that of an instance whose data are erased.
const erasedScope = "erased"

// undoLate sends the compensation of a step that was refused, in the transaction of ctx. Nobody waits for its answer, but a refusal
// is urgent. It has the key of the step's first compensation, so it runs once however often it is sent.
func (r *Runner) undoLate(ctx context.Context, undo *mustUndoError, in lateAnswer) error {
	e := &effort{Runner: r, definition: undo.of, found: undo.instance}
	e.found.SagaState = store.SagaState{Undoing: true, Step: in.to.Step, Generation: 1, Done: []store.DoneStep{{Name: in.to.Step, Generation: in.to.Generation}}}
	e.lost.log = []store.SagaEntry{{Reason: noteBegan + in.to.Began}}
	ctx, own := resume(ctx, e.found), e.definition.step(e.found.SagaState)
	data, err := own.do.receive(ctx, e.found.Data, in.Message)
	if dedup.ClassOf(err) == dedup.ClassPermanent { // as for a step that has timed out
		data, err = e.found.Data, nil
	}
	if err == nil {
		e.lastingKeys, err = e.hasLastingKeys(ctx)
	}
	var command outbox.Message
	if err == nil {
		command, _, err = own.undo.send(ctx, data)
	}
	if err == nil {
		command.Headers = e.addressed(command.Headers, e.found)
		err = outbox.Append(ctx, r.store, command)
	}
	if errors.Is(err, store.ErrNoTx) || err != nil && r.store.Classify(err) == dedup.ClassPermanent {
		return fmt.Errorf("%w\nits compensation can't be sent: %w", errContradicts, err)
	}
	if err == nil {
		r.config.Logger.WarnContext(ctx, "a step that was refused has taken effect after all, so its compensation is sent",
			"saga", e.name, "instance", e.found.ID.String(), "step", in.to.Step)
	}
	return err
}
