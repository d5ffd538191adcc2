package consumer

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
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
	return c.wrap(c.newPlace(), next)
}

// wrap is Middleware with a given place.
func (c *Consumer) wrap(at *routercheck.Place, next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		return c.receive(msg, at, next, nil)
	}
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
	return func(msg *message.Message) error {
		_, err := c.receive(msg, at, one, handle)
		return err
	}
}

// receive handles a message or a batch. It returns messages only in observe mode, which behaves as if
// oncebox were absent.
func (c *Consumer) receive(msg *message.Message, at *routercheck.Place, handler message.HandlerFunc, all func(context.Context, []*message.Message) error) ([]*message.Message, error) {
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
	if refused, err := c.refuseSeveralHandlers(msg, at); refused {
		return nil, err
	}
	if from == nil || from.batch == nil {
		return c.receiveOne(msg, from, handler)
	}
	c.receiveBatch(ctx, from, handler, all)
	return nil, nil
}

// receiveOne hands a single message to the engine. A nil error acks it.
func (c *Consumer) receiveOne(msg *message.Message, from *arrival, handler message.HandlerFunc) (produced []*message.Message, err error) {
	came := original(msg)
	d := c.newDelivery(nil)
	d.run = func(ctx context.Context) (err error) {
		copyOnto(msg, came)
		produced, err = c.runMessage(ctx, d, msg, handler)
		return err
	}
	err = c.admit(d, msg, came, from, func(ctx context.Context, invalid error) error {
		if invalid != nil {
			c.overruleInvalidKey(ctx, d)
		}
		return c.handle(ctx, d)
	})
	if err != nil {
		return nil, err
	}
	return produced, nil
}

// letterOf captures the whole message in case it is dead-lettered.
func (c *core) letterOf(msg *message.Message) *store.DeadLetter {
	return &store.DeadLetter{
		Consumer: c.identity, Topic: message.SubscribeTopicFromCtx(msg.Context()), MessageID: msg.UUID,
		Metadata: keptMetadata(msg), Payload: msg.Payload, // handlers change copies of them
	}
}

// arrived records a message's origin and returns a context with its span.
func (c *core) arrived(ctx context.Context, d *delivery, msg *message.Message, from *arrival) context.Context {
	if d.from, d.origin = from, from; from == nil {
		d.origin = arrivalOfCopy(msg.Context(), msg)
	}
	d.stamp, d.source = c.stampOf(msg, d.origin)
	d.deferral, d.doubted = c.deferralOf(d.origin), c.mayHaveKilled(ctx, d)
	switch due := d.due(); {
	case due != nil: // the sweeper has kept its claim since
		d.stamp = due.Stamp
	case d.deferral != nil:
		d.origin.first.Store(d)
	case d.origin != nil && d.origin.due != nil && d.stamp.IsZero(): // another consumer has deferred it
		d.stamp = d.origin.due.Stamp
	}
	return c.traceMessage(ctx, d, msg)
}

// runMessage runs the handler of a message in the transaction that ctx carries, in which it stores what the
// handler returns.
func (c *core) runMessage(ctx context.Context, d *delivery, msg *message.Message, handler message.HandlerFunc) ([]*message.Message, error) {
	if !c.identity.Shadow && bell.Closed(msg.Acked()) { // nothing could be committed, and an outer timeout no longer applies
		return nil, dedup.Permanent(ErrAckedEarly)
	}
	ctx = outbox.WithIncoming(ctx, msg)
	produced, err := c.refuseInnerRetry(ctx, d.tracked, msg, handler)
	if err != nil || c.passesOn(ctx) {
		return produced, err
	}
	return nil, c.send(ctx, produced)
}

// Errors for messages that a handler returns. Such messages are never published outside the transaction.
var (
	// ErrNoOutbox means that the store has no outbox.
	ErrNoOutbox = errors.New("handler returned messages, and the store has no outbox for them")
	// ErrNoTopic means that the handler was added without a topic to publish to.
	ErrNoTopic = errors.New("handler returned messages, and has no topic to publish them to: add it by AddHandler, or publish through outbox.Publisher")
)

// send stores what the handler returned in its transaction, which ctx carries. The message's
// own context may have ended with the handler.
func (c *core) send(ctx context.Context, produced []*message.Message) error {
	if len(produced) == 0 {
		return nil
	}
	if c.roles.appender == nil {
		return ErrNoOutbox
	}
	topic := message.PublishTopicFromCtx(ctx)
	if topic == "" {
		return ErrNoTopic
	}
	encoded, err := c.config.Outbox.EncodeAll(ctx, topic, produced...)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return c.roles.appender.Append(ctx, encoded...)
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
