package consumertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
)

var errCutShort = errors.New("the batch has ended early, or was rolled back: Deliver the first message that is left to see why")

// DeliverBatch delivers copies of msgs in one transaction, to a typed handler of oncebox.HandleAll; see [Service]. Other
// deliveries give such a handler one message at a time. It returns how many leading messages were acked, and an error unless
// those are all. No attempt is counted. The store must have the role [store.Batches].
func (h *Harness) DeliverBatch(msgs ...*message.Message) (acked int, err error) {
	h.t.Helper()
	typed, _ := h.config.Key.(decoded.Keyer)
	if !h.takesBatches() || len(msgs) == 0 {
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

// inBatch is the scenario of a handler that takes batches.
const inBatch = "batch of one entity"

// siblings returns messages of one entity, or nil. Their keys are in no order, so that a handler which sorts by them moves them.
func (c Case) siblings() (all []*message.Message) {
	typed, _ := c.Harness.config.Key.(decoded.Keyer)
	keys := make(map[dedup.Key]bool)
	for _, number := range []int{2, 3, 1} {
		msg := copyOf(c.Message())
		msg.UUID, msg.Payload = fmt.Sprint("sibling-", number), typed.Sibling(msg, number)
		middleware.SetCorrelationID(msg.UUID, msg)
		key, err := typed.Key(msg)
		if msg.Payload == nil || err != nil || keys[key] {
			return nil
		}
		keys[key], all = true, append(all, msg)
	}
	return all
}

// causes returns each event with the message that has caused it, sorted.
func (h *Harness) causes() (all []string) {
	for _, one := range h.Sent() {
		all = append(all, fmt.Sprintf("%s to %s for %s", one.Payload, one.Topic, one.Headers[middleware.CorrelationIDMetadataKey]))
	}
	slices.Sort(all)
	return all
}

// compareBatch compares one batch with its messages one by one.
func compareBatch(t *testing.T, judge testing.TB, open func(t *testing.T) Case) {
	t.Helper()
	var singly [2]struct {
		effects effects
		causes  []string
	}
	for i := range singly { // twice, since an event may have a time or a random ID
		c := opened(t, open)
		all := c.siblings()
		if all == nil || slices.ContainsFunc(all, func(one *message.Message) bool { return c.Harness.Deliver(one).Event.Kind != consumer.EventClaimed }) {
			t.Log("No batch is compared: the handler does not take Case.Message with other keys. Test one with DeliverBatch.")
			return
		}
		singly[i].effects, singly[i].causes = c.effects(), c.Harness.causes()
	}
	c := opened(t, open)
	_, err := c.Harness.DeliverBatch(c.siblings()...)
	_, unshared := errors.AsType[*conflict.SinglesError](err)
	switch now, wanted := c.effects(), singly[0]; {
	case unshared, errors.Is(err, errCutShort):
		t.Logf("The consumer gives the handler its messages one by one: %v", err)
	case err != nil:
		judge.Errorf("Messages of one entity take effect one by one, and fail in one batch: %v\n\tSum them first, or keep only the last of each entity.", err)
	case !now.equal(wanted.effects) && wanted.effects.equal(singly[1].effects):
		judge.Errorf("Messages of one entity have other effects in a batch than one by one. One UPDATE changes a row only once, so sum them first."+
			"\n\teffects:    %v\n\twanted:     %v", now, wanted.effects)
	case !slices.Equal(c.Harness.causes(), wanted.causes) && slices.Equal(wanted.causes, singly[1].causes):
		judge.Errorf("A batch has other events than its messages one by one, or gives them other causes. Pass ContextOf the index at which the handler has got a message."+
			"\n\tevents:     %q\n\twanted:     %q", c.Harness.causes(), wanted.causes)
	}
}

func (h *Harness) takesBatches() bool {
	typed, is := h.config.Key.(decoded.Keyer)
	return is && h.roles.Batches != nil && typed.BatchHandler() != nil
}
