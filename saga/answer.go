package saga

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/store"
)

// Answer is a Watermill handler for services' answers to commands. It works without [Runner.Run]. For an unexpected
// answer it returns [ErrNotAwaited] or [store.ErrNoSaga], marked with [dedup.Permanent]. Wrap it with a consumer on
// the same store, so that answers are applied in the claim's transaction and unexpected ones are dead-lettered with
// the reason.
//
// If the runner does not know the instance's saga, or has only older versions of it, the error is marked with
// [dedup.NotNow]: the answer is redelivered until it reaches a process that has the definition.
func (r *Runner) Answer(msg *message.Message) error {
	err := r.answer(msg.Context(), msg)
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
	to, err := addressFrom(msg.Metadata)
	if err != nil {
		return err
	}
	out := outcome{what: event(msg.Metadata.Get(headerOutcome))}
	switch out.what {
	case succeeded:
	case refused:
		out.err = errors.New("refused by the service: " + msg.Metadata.Get(headerReason))
	default:
		return fmt.Errorf("%w: %s is missing or wrong", ErrNoSagaHeaders, headerOutcome)
	}
	return r.apply(ctx, to.instance, func(ctx context.Context, d *definition, current store.Saga) (_ outcome, err error) {
		if !current.Sent || addressOf(current) != to {
			return out, ErrNotAwaited
		}
		if out.what == succeeded && current.Unreadable != nil {
			return out, dedup.NotNow(current.Unreadable)
		}
		if out.what == succeeded {
			ctx = resume(ctx, current) // the service may not have passed the trace on
			out.data, err = d.action(current.SagaState).receive(ctx, current.Data, msg)
		}
		failpoint.Hit(failpoint.SagaAnswered)
		return out, err
	})
}
