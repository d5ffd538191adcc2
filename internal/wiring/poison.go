package wiring

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
)

type sparedKey struct{}

// Sparing returns the poison queue, which does not get to see the errors that spares selects. They still nack their message.
func Sparing(poisonQueue message.HandlerMiddleware, spares func(error) bool) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		queued := poisonQueue(func(msg *message.Message) ([]*message.Message, error) {
			spared, known := msg.Context().Value(sparedKey{}).(*error)
			produced, err := next(msg)
			if known && spares(err) {
				*spared = err
				return nil, nil
			}
			return produced, err
		})
		return func(msg *message.Message) ([]*message.Message, error) {
			var spared error
			ctx := msg.Context()
			defer msg.SetContext(ctx)
			msg.SetContext(context.WithValue(ctx, sparedKey{}, &spared))
			produced, err := queued(msg)
			if spared != nil {
				return nil, spared
			}
			return produced, err
		}
	}
}
