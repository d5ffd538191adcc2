package consumertest

import (
	"cmp"
	"context"
	"errors"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
	"github.com/oncebox/oncebox/store"
)

var errCutShort = errors.New("the batch has ended early, or was rolled back: Deliver the first message that is left to see why")

// DeliverBatch delivers copies of msgs in one transaction, to a typed handler of oncebox.HandleAll; see [Service]. Other
// deliveries give such a handler one message at a time. It returns how many leading messages were acked, and an error unless
// those are all. No attempt is counted. The store must have the role [store.Batches].
func (h *Harness) DeliverBatch(msgs ...*message.Message) (acked int, err error) {
	h.t.Helper()
	_, shares := h.store.(store.Batches)
	typed, is := h.config.Key.(decoded.Keyer)
	if !is || typed.BatchHandler() == nil || !shares || len(msgs) == 0 {
		h.t.Fatal("consumertest: DeliverBatch needs a typed handler of oncebox.HandleAll, a store with batches, and a message")
	}
	c, err := consumer.New(h.store, h.config)
	if err != nil {
		return 0, err
	}
	copies := make([]*message.Message, len(msgs))
	for i, msg := range msgs {
		copies[i] = copyOf(msg)
	}
	var failure error
	err = c.HandleAll(func(ctx context.Context, fresh []*message.Message) error {
		failure = untilItsEnd(func() error { return typed.BatchHandler()(ctx, fresh) })
		return failure
	})(consumer.NewBatch(msgs[0].Context(), nil, copies))
	for ; acked < len(copies); acked++ {
		if !bell.Closed(copies[acked].Acked()) {
			return acked, cmp.Or(failure, err, errCutShort)
		}
	}
	return acked, nil
}
