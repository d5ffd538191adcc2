package saga

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

// Answer is a Watermill handler for services' answers to commands. It works without [Runner.Run]. For an unexpected
// answer it returns [ErrNotAwaited] or [store.ErrNoSaga], marked with [dedup.Permanent]. Wrap it with a consumer on
// the same store, so that answers are applied in the claim's transaction and unexpected ones are dead-lettered with
// the reason. A late answer from oncebox.HandleCommand is acked instead, since its compensation undoes whatever it has done.
//
// If the runner does not know the instance's saga, or has only older versions of it, the error is marked with
// [dedup.NotNow]: the answer is redelivered until it reaches a process that has the definition.
func (r *Runner) Answer(msg *message.Message) error {
	err := r.answer(msg.Context(), msg)
	if errors.Is(err, errHarmless) {
		return nil
	}
	for _, final := range []error{ErrNotAwaited, store.ErrNoSaga, ErrNoSagaHeaders, errForeign} {
		if errors.Is(err, final) {
			err = dedup.Permanent(err)
		}
	}
	if err != nil {
		return fmt.Errorf("answer to a saga: %w", err)
	}
	return nil
}

func (r *Runner) answer(ctx context.Context, msg *message.Message) error {
	to, err := address.From(msg.Metadata)
	if err != nil {
		return err
	}
	out := outcome{what: event(msg.Metadata.Get(address.Outcome))}
	switch out.what {
	case succeeded:
	case refused:
		out.err = errors.New("refused by the service: " + msg.Metadata.Get(address.Reason))
	default:
		return fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, address.Outcome)
	}
	restored := r.restores.Known() // a read needs a second connection, so only the time around a restore pays for it
	if restore.IsPassedOn(ctx) {
		if restored, err = r.restores.Read(ctx, r.roles); err != nil {
			return dedup.NotNow(err)
		}
	}
	replayed := restored.Replays() && restored.Doubts(to.BeganAt())
	err = r.apply(ctx, to.Instance, func(ctx context.Context, d *definition, current store.Saga) (_ outcome, err error) {
		to, out := to, out
		if replayed = replayed && d.isOfLostRun(current, to); replayed && to.Began != began(current) {
			out.note, to.Began = noteBegan+to.Began, began(current)
		}
		if !current.Sent || addressOf(current) != to {
			if replayed {
				if met, err := r.meetLostRun(ctx, d, current, to, out); met.what != "" || err != nil {
					return met, err
				}
			}
			return out, d.plan.unawaited(current, to, out.what, msg.Metadata[address.Guarded] != "")
		}
		if out.what == succeeded && current.Unreadable != nil {
			return out, dedup.NotNow(current.Unreadable)
		}
		if out.what == succeeded {
			ctx = resume(ctx, current) // the service may not have passed the trace on
			out.data, err = d.action(current.SagaState).receive(ctx, current.Data, msg)
		}
		if dedup.ClassOf(err) == dedup.ClassPermanent && msg.Metadata[address.Decided] != "" {
			return outcome{what: condemned, err: errNoResult}, nil
		}
		failpoint.Hit(failpoint.SagaAnswered)
		return out, err
	})
	if replayed && restored.Open && errors.Is(err, store.ErrNoSaga) { // its cause may be replayed later
		return fmt.Errorf("%w: %w", err, comesEarly(restored.Until))
	}
	return err
}

// errNoResult parks an instance that needs the result of a command which an operator has completed.
var errNoResult = errors.New("an operator has recorded that the command has taken effect, so the step lacks its result: mark it as done to go on without that")

// errHarmless rolls back the change for an answer that is acked although its instance has passed the step.
var errHarmless = errors.New("answer is late, and does no harm")

// unawaited returns the error for an answer that is not for the instance's current action. guarded is [address.Guarded].
func (p plan) unawaited(current store.Saga, to address.Address, what event, guarded bool) error {
	at, now := p.index(to.Step), p.index(current.Step) // the latter is -1 at the end
	switch undone := current.Status == store.SagaRolledBack || current.Undoing && now < at; {
	case at < 0 || to.Began != began(current) || !hasPassed(current.SagaState, now-at, to): // after a restore it may be awaited later
		return ErrNotAwaited
	case what == refused && to.Undo == 0 && slices.Contains(current.Done, store.DoneStep{Name: to.Step, Generation: to.Generation}):
		return fmt.Errorf("%w: %w", letter.ErrRefusedAfterAll, ErrNotAwaited)
	case guarded:
		return errHarmless
	case undone && what == succeeded && to.Undo == 0 && p[at].Undo != "":
		return fmt.Errorf("%w: %w", letter.ErrAfterUndoing, ErrNotAwaited)
	}
	return fmt.Errorf("%w\n%w", ErrNotAwaited, letter.ErrNeedless)
}

// hasPassed reports whether an instance will never await an action again. ahead is how many steps it is beyond that action's.
func hasPassed(state store.SagaState, ahead int, action address.Address) bool {
	switch {
	case state.Status.Ended():
		return true
	case action.Undo > 0:
		return state.Undoing && (ahead < 0 || ahead == 0 && state.Generation > action.Undo)
	}
	return state.Undoing || ahead > 0 || ahead == 0 && state.Generation > action.Generation
}
