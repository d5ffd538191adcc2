package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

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
// For an answer that contradicts an earlier one, the saga undoes what has now happened, if it can.
//
// If the runner does not know the instance's saga, or has only older versions of it, the error is marked with
// [dedup.NotNow]: the answer is redelivered until it reaches a process that has the definition.
func (r *Runner) Answer(msg *message.Message) error {
	err := r.answer(msg.Context(), msg)
	if errors.Is(err, errHarmless) {
		return nil
	}
	for _, final := range []error{ErrNotAwaited, store.ErrNoSaga, address.ErrMissing, errForeign} {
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
		return fmt.Errorf("%w: %s is missing or wrong", address.ErrMissing, address.Outcome)
	}
	restored := r.restores.Known() // a read needs a second connection, so only the time around a restore pays for it
	if restore.IsPassedOn(ctx) {
		if restored, err = r.restores.Read(ctx, r.roles); err != nil {
			return dedup.NotNow(err)
		}
	}
	replayed := restored.Replays() && restored.Doubts(to.BeganAt())
	in := lateAnswer{Message: msg, to: to, said: out, isRestored: restored.Doubts(to.BeganAt())}
	err = r.apply(ctx, to.Instance, func(ctx context.Context, d *definition, current store.Saga) (_ outcome, err error) {
		to, out := to, out
		if replayed = replayed && d.isOfLostRun(current, to, restored.Until); replayed && to.Began != began(current) {
			out.note, to.Began = noteBegan+to.Began, began(current)
		}
		if !current.Sent || addressOf(current) != to {
			if replayed {
				if met, err := r.meetLostRun(ctx, d, current, to, out); met.what != "" || err != nil {
					return met, err
				}
			}
			if d.plan.index(to.Step) < 0 || to.Began != began(current) || !d.plan.hasPassed(current.SagaState, to) { // after a restore it may be awaited later
				return out, ErrNotAwaited
			}
			return r.takeLate(ctx, d, current, in)
		}
		if out.what == refused {
			if own, err := r.hasSentOwn(ctx, current, to.Step, out); own || err != nil { // its own command has an answer too
				return out, cmp.Or(err, errHarmless)
			}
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
	if undo, is := errors.AsType[*mustUndoError](err); is {
		return r.undoLate(ctx, undo, in)
	}
	if errors.Is(err, store.ErrNoSaga) || errors.Is(err, ErrNotAwaited) {
		switch now, _ := r.restores.Read(ctx, r.roles); { // the answer may be of a run that the store has lost
		case now.IsSuspect():
			return fmt.Errorf("%w: %w", err, comesEarly(now.Noticed))
		case now.Replays() && now.Doubts(to.BeganAt()) && !now.Until.Equal(restored.Until): // another consumer has begun the restore meanwhile
			return fmt.Errorf("%w: %w", err, comesEarly(now.Until))
		}
	}
	switch {
	case !errors.Is(err, store.ErrNoSaga):
	case replayed && (restored.Open || time.Since(restored.Ended) < time.Minute): // its cause may be replayed later, or be a retry that waits for the end
		return fmt.Errorf("%w: %w", err, comesEarly(restored.Until))
	case time.Since(to.BeganAt()) > r.known.retentionOf(msg.Metadata[address.Saga]):
		return fmt.Errorf("%w\n%w", err, letter.ErrSwept)
	}
	return err
}

// errNoResult parks an instance that needs the result of a command which an operator has completed.
var errNoResult = errors.New("an operator has recorded that the command has taken effect, so the step lacks its result: mark it as done to go on without that")

// hasPassed reports whether an instance will never await an action again.
func (p plan) hasPassed(state store.SagaState, action address.Address) bool {
	ahead := p.index(state.Step) - p.index(action.Step)
	switch {
	case state.Status.Ended():
		return true
	case action.Undo > 0:
		return state.Undoing && (ahead < 0 || ahead == 0 && state.Generation > action.Undo)
	}
	return state.Undoing || ahead > 0 || ahead == 0 && state.Generation > action.Generation
}
