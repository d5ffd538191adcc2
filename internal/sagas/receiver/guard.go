package receiver

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/sagas/address"
)

// Guard returns the middleware for a consumer whose handlers take commands as plain messages, and answer by themselves.
//
// Nothing says which consumer takes the command of a compensation, so that is forestalled at all of the service's receivers. It
// may be in another service even, so the compensation runs in any case. refuses reports whether a permanent failure is answered.
func (r *Receiver) Guard(all func() []*Receiver, refuses func() bool) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) {
			ctx := msg.Context()
			if err := r.forestall(ctx, msg.Metadata, all); err != nil {
				return nil, dedup.NoEffect(err)
			}
			c, unanswerable := r.open(envelopeOf(msg))
			produced, err := next(msg)
			_, unhandled := errors.AsType[*engine.UnhandledError](err)
			switch {
			case err != nil && unanswerable == nil && refuses() && !unhandled:
				return nil, c.refuseIfPermanent(err)
			case err != nil || len(produced) == 0 || slices.ContainsFunc(produced, isNoAnswer):
				return produced, err
			case unanswerable != nil:
				return nil, unanswerable
			}
			return nil, c.write(ctx, nil, func(ctx context.Context) (err error) { // as from saga.Undo
				for i := 0; i < len(produced) && err == nil; i++ {
					err = c.answer(ctx, produced[i], false)
				}
				return err
			})
		}
	}
}

func isNoAnswer(msg *message.Message) bool { return msg == nil || msg.Metadata[address.Outcome] == "" }

// forestall keeps the command of a compensation from running. It does nothing for any other message.
func (r *Receiver) forestall(ctx context.Context, metadata map[string]string, all func() []*Receiver) error {
	if !address.UndoesCommand(metadata) {
		return nil
	}
	to, err := address.From(metadata)
	if err != nil {
		return err
	}
	others := all()
	if !r.isLeased() && slices.ContainsFunc(others, (*Receiver).isLeased) { // these need a second connection, which all can't have at once
		if !r.borrowing.TryLock() {
			return engine.Waits(errors.New("another compensation has the spare connection"), borrowPause)
		}
		defer r.borrowing.Unlock()
	}
	for _, other := range others {
		var found engine.Undoing
		undoer := engine.UndoerOf(other.Engine)
		if transactional, is := undoer.(*engine.Transactional); is && r.isLeased() {
			err = transactional.ForestallAlone(ctx, to.Action().Key())
		} else {
			found, err = undoer.Undo(ctx, to.Action().Key())
		}
		if err != nil {
			return err
		}
		if found.Unknown {
			return r.whileUnknown()
		}
	}
	return nil
}

// borrowPause is ample for a few statements.
const borrowPause = 100 * time.Millisecond
