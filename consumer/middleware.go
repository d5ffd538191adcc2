package consumer

import (
	"context"
	"runtime"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Middleware makes next take effect once per intent. Retry and PoisonQueue must be outside it; see [Chain].
// Middleware that reads the message goes inside.
//
// Add a consumer to one handler only: handler.AddMiddleware(billing.Middleware). On several handlers, as after
// router.AddMiddleware, each would treat the others' messages as duplicates, so all messages are nacked with
// [ErrSeveralHandlers]. To use one function for several topics, wrap it once and add the result for each topic. To
// share intents between different handlers, give each its own consumer with the same Name.
func (c *Consumer) Middleware(next message.HandlerFunc) message.HandlerFunc {
	return c.wrap(c.newPlace(), dispatch{}, next)
}

// wrapper is the method wrap of either kind of consumer.
type wrapper func(at *routercheck.Place, told dispatch, next message.HandlerFunc) message.HandlerFunc

// wrap is Middleware with a given place.
func (c *Consumer) wrap(at *routercheck.Place, told dispatch, next message.HandlerFunc) message.HandlerFunc {
	return c.shielding(func(msg *message.Message) ([]*message.Message, error) {
		return c.receive(msg, at, told, next, nil)
	})
}

// HandleAll returns a batch handler for a subscriber whose Batch is set. handle receives the new messages
// of a batch in order, so it can write them with one statement or a COPY. Its writes in the transaction of
// ctx commit atomically. Don't add [Consumer.Middleware] to the returned handler:
//
//	router.AddConsumerHandler("billing", "orders", sub, billing.HandleAll(handle))
//
// After an error the messages are redelivered in smaller batches until the failing one is alone; only then
// is an attempt counted. A panic, or an Ack or Nack of one message, is such an error. Give each outgoing message the
// context of the incoming message that caused it.
func (c *Consumer) HandleAll(handle func(ctx context.Context, messages []*message.Message) error) message.NoPublishHandlerFunc {
	at := c.newPlace()
	one := func(msg *message.Message) ([]*message.Message, error) {
		return nil, handle(msg.Context(), []*message.Message{msg})
	}
	receive := c.shielding(func(msg *message.Message) ([]*message.Message, error) {
		return c.receive(msg, at, dispatch{}, one, handle)
	})
	return func(msg *message.Message) error {
		_, err := receive(msg)
		return err
	}
}

// receive handles a message or a batch. It returns messages only in observe mode, which behaves as if
// oncebox were absent, and for a [trial].
func (c *Consumer) receive(msg *message.Message, at *routercheck.Place, told dispatch, handler message.HandlerFunc, all batchHandler) ([]*message.Message, error) {
	growStack(false)
	ctx := msg.Context()
	defer msg.SetContext(ctx) // an outer retry must not see a closed transaction
	from := arrivalOf(msg)
	if from != nil && at != nil && at != c.places.Late() { // code that wraps each message can't take batches
		defer c.offer(ctx, from, c.between(ctx, from))
	}
	if ended, err := c.checkWiring(msg, from, true); ended {
		return nil, err
	}
	if refused, err := c.refuseChanges(msg, told); refused {
		return nil, err
	}
	if refused, err := c.refuseSeveralHandlers(msg, at); refused {
		return nil, err
	}
	if probe, ended, err := c.tryPublisher(msg); ended {
		return probe, err
	}
	if from == nil || from.batch == nil {
		return c.receiveOne(c.newIncoming(msg, told), handler)
	}
	c.receiveBatch(ctx, from, handler, all)
	return nil, nil // for the empty message that stands for the batch
}

// receiveOne hands a single message to the engine. A nil error acks it.
func (c *Consumer) receiveOne(in *incoming, handler message.HandlerFunc) (produced []*message.Message, err error) {
	err = in.deliver(c.engine.Handle, func(ctx context.Context, tx store.Tracking) (_ store.Answer, err error) {
		produced, err = in.runInTransaction(ctx, tx, handler)
		return store.Answer{}, err
	})
	if err != nil {
		return nil, err
	}
	return append(produced, in.triedAfterwards()...), nil
}

// runInTransaction runs the handler of a message in the transaction that ctx carries, in which it stores what the
// handler returns.
func (in *incoming) runInTransaction(ctx context.Context, tx store.Tracking, handler message.HandlerFunc) ([]*message.Message, error) {
	c := in.of
	in.reset()
	if !c.observes() && bell.Closed(in.msg.Acked()) { // nothing could be committed, and an outer timeout no longer applies
		return nil, dedup.Permanent(engine.ErrAckedEarly)
	}
	ctx = outbox.WithIncoming(ctx, in.msg)
	produced, err := in.refuseInnerRetry(ctx, tx, handler)
	if err != nil || c.passesOn(ctx) {
		return produced, err
	}
	return nil, in.send(ctx, produced)
}

// growStack grows the goroutine's stack to what a message needs, while it has few frames to copy. The router starts a
// goroutine for each message, and growing its stack on the way costs a twentieth of the consumer's processor time.
// The frame counts even though it is never used.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [10 << 10]byte
		runtime.KeepAlive(&frame)
	}
}
