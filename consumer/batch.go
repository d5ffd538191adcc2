package consumer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/wiring"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// A batch crosses the router as one empty message. So there are batches only where nothing between subscriber and consumer
// needs to see each message, or where the program has promised that. The engine checks the rest.

// batchHandler is the argument of [Consumer.HandleAll].
type batchHandler = func(context.Context, []*message.Message) error

// receiveBatch acks those messages of a batch that have an outcome. The others are redelivered. all is nil unless it takes the
// place of handler.
func (c *Consumer) receiveBatch(ctx context.Context, from *arrival, handler message.HandlerFunc, all batchHandler) {
	if c.config.Tracer != nil { // each message is in a trace of its own
		ctx = trace.ContextWithSpan(ctx, nil)
	}
	members := make([]*incoming, len(from.batch))
	batch := engine.Batch{Inputs: make([]engine.Input, len(members)), Ending: from.ending}
	for i, said := range from.batch {
		in := c.newMember(ctx, from, said)
		members[i], batch.Inputs[i] = in, inputOf(ctx, &in.Message, func(ctx context.Context, tx store.Tracking) (store.Answer, error) {
			_, err := in.runInTransaction(said.withDecoded(ctx), tx, handler)
			return store.Answer{}, err
		})
	}
	culprit := -1
	if all != nil {
		batch.RunAll = func(ctx context.Context, fresh []engine.Member) (err error) {
			culprit, err = runAll(ctx, members, fresh, all)
			return err
		}
	}
	outcomes, alone := c.engine.HandleBatch(ctx, batch)
	done := 0
	for ; done < len(members) && outcomes[done].Acks(); done++ {
		members[done].msg.Ack()
	}
	switch {
	case done < len(members) && bell.Closed(members[done].msg.Acked()): // by its handler: nothing of it is committed
		from.alone.Store(members[done].msg)
	case culprit >= 0:
		from.alone.Store(members[culprit].msg)
	case alone >= 0:
		from.alone.Store(members[alone].msg)
	}
}

// newMember describes a message of a batch.
func (c *core) newMember(ctx context.Context, batch, said *arrival) *incoming {
	msg := said.of
	if came := said.came; came == nil {
		said.came = &message.Message{UUID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata}
		said.came.SetContext(msg.Context())
	} else { // an outer middleware passes the batch again, and its handlers may have changed it
		msg.UUID, msg.Payload, msg.Metadata = came.UUID, bytes.Clone(came.Payload), maps.Clone(came.Metadata)
	}
	said.deferral, said.Deferral, said.Brake = batch.deferral, batch.Deferral, cmp.Or(batch.Brake, said.Brake)
	said.reached.Store(true)
	msg.SetContext(said.inside(ctx)) // the key may depend on the router's context values
	return c.newIncoming(msg, dispatch{})
}

// runAll calls a batch handler with the new messages. culprit is the index of a member that it has acked or nacked, or -1.
func runAll(ctx context.Context, members []*incoming, fresh []engine.Member, handle batchHandler) (culprit int, err error) {
	messages := make([]*message.Message, len(fresh))
	for i, one := range fresh {
		in := members[one.Index]
		in.reset()
		in.msg.SetContext(outbox.WithIncoming(in.arrival.withDecoded(one.Context), in.msg))
		messages[i] = in.msg
	}
	err = handle(ctx, messages)
	for _, one := range fresh {
		if early := ackedOrNackedEarly(members[one.Index].msg); early != nil {
			return one.Index, early
		}
	}
	return -1, err
}

// What a program can change to get batches.
const (
	adviseOuter = "put that code inside the consumer, as in AddMiddleware(billing.Middleware, yours); " +
		"if it passes on every message unchanged, whatever its content, set Config.OuterCodePassesThrough"
	adviseTwo = "give each consumer a handler and a subscription of its own"
)

// ownFrames are those between the router and the call of wiring.AfterRouter: between and receive.
const ownFrames = 2

// between names the code between subscriber and consumer that may need to see each message, or returns "". Only receive
// may call it.
func (c *Consumer) between(ctx context.Context, from *arrival) string {
	switch of := wiring.Of(ctx); {
	case c.config.OuterCodePassesThrough, from.batch != nil:
		return ""
	case of == nil:
		return "a subscriber that is not oncebox's"
	case of.Between != "":
		return of.Between
	}
	return wiring.AfterRouter(ownFrames)
}

// offer tells the subscriber how many messages the consumer takes next.
func (c *Consumer) offer(ctx context.Context, from *arrival, between string) {
	room := c.engine.Room()
	if room == 0 || between == "" && !from.shared.Load() {
		from.room.Store(int32(room))
		return
	}
	from.room.Store(0)
	refuse := func() {
		if of := wiring.Of(ctx); of != nil {
			of.Explained.Store(true)
		}
		if from.shared.Load() {
			c.engine.ExplainSingles(ctx, "its messages also reach another consumer", adviseTwo)
		} else {
			c.engine.ExplainSingles(ctx, between+" stands before the consumer, and would not see the messages of a batch", adviseOuter)
		}
	}
	from.refuse.Store(&refuse)
}

// errBatchShared reports a batch that has reached a leased consumer, or a second one.
var errBatchShared = errors.New("a message that stands for several has reached a leased consumer or a second one; they are redelivered one by one")

// refuseForeignBatch records that a message has reached c. If it stands for a batch that c must not take, all
// its messages are redelivered, even those that another consumer has acked.
func (c *core) refuseForeignBatch(msg *message.Message, from *arrival, takesBatches bool) error {
	switch {
	case from == nil && copiesBatch(msg):
		return errBatchCopied
	case from == nil:
		return nil
	case !takesBatches, !from.consumer.CompareAndSwap(nil, c) && from.consumer.Load() != c:
		from.shared.Store(true)
		from.room.Store(0)
	}
	if from.batch == nil || !from.shared.Load() {
		return nil
	}
	from.alone.Store(from.batch[0].of)
	return errBatchShared
}
