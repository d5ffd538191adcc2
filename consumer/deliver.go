package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// Delivery is a message as a broker's own client has received it. The functions of [Config], such as Key, see it as a
// message of Watermill. Nothing in it is changed.
type Delivery struct {
	// Topic is where a redrive of its dead letter is published. Required, except by package loop.
	Topic string
	// ID is the key of [MessageUUID]. It must be the same on every delivery. Defaults to the ID that Watermill or a relay has put
	// into the headers, or to Nats-Msg-Id.
	ID string
	// OrderingKey is the key that it was sent with, such as that of a Kafka record. A redrive is published with it, and package
	// loop keeps the order of each key. Optional.
	OrderingKey string
	// Payload is the message's body.
	Payload []byte
	// Metadata has all its headers. They carry the trace, and say for which consumer a redriven copy is.
	Metadata map[string]string
	// Sent is the broker's timestamp, which must be the same on every delivery. Without it, a message runs again if its
	// claim was swept or lost.
	Sent time.Time
}

// Deliver makes a message from any client take effect once. The context of handle carries the claim's transaction, and all of
// [Config] applies. There is one rule: ack the message after nil, and only then. It has then taken effect, now or earlier,
// or it is a dead letter.
//
// Deliver retries by itself, with the delays of [Config].NackDelay: up to MaxAttempts after an error or a panic of handle, and
// without limit in an outage. So it returns an error only
//
//   - when ctx has ended. If it is canceled, a running handler gets [Config].ShutdownGrace first. Its deadline is that of
//     the message, so it ends the handler at once, and uses up an attempt,
//   - if Topic is empty, or the consumer's Key is [NoMessages],
//   - in observe mode, which returns the error of handle, or of its COMMIT, as if oncebox were absent.
//
// After an error, leave the loop or have the broker redeliver the message. On Kafka, the commit of a later record would skip it.
//
// Before the first message of a topic, it warns if the consumer's name, key or kind has changed, which delays that message by 2 s at most.
// It logs an error if handle has not ended 5 s after twice HandlerTimeout, and goes on waiting.
func (c *Consumer) Deliver(ctx context.Context, delivery Delivery, handle func(ctx context.Context) error) error {
	return c.deliver(ctx, delivery, handle, c.wrap)
}

// Deliver is [Consumer.Deliver] under a lease. handle runs outside of any transaction, and passes its writes to [Settle].
func (l *Leased) Deliver(ctx context.Context, delivery Delivery, handle func(ctx context.Context) error) error {
	return l.deliver(ctx, delivery, handle, l.wrap)
}

// deliver is a subscriber with one message, which it redelivers until the middleware acks it.
func (c *core) deliver(ctx context.Context, d Delivery, handle func(context.Context) error, wrap wrapper) error {
	if err := c.checkDelivery(d); err != nil {
		return fmt.Errorf("consumer %s: deliver: %w", c.config.Name, err)
	}
	c.shared.CheckSetup()
	original := flow.MessageOf(d.ID, d.OrderingKey, d.Payload, d.Metadata)
	var own error
	watch := hangWatch{of: c, topic: d.Topic}
	handler := recoverer(func(msg *message.Message) ([]*message.Message, error) {
		watch.start(ctx)
		return nil, handle(msg.Context())
	})
	protected := recoverer(wrap(nil, dispatch{}, func(msg *message.Message) ([]*message.Message, error) {
		_, own = handler(msg)
		return nil, own
	}))
	for ctx.Err() == nil {
		c.warnOfChanges(ctx, d.Topic)
		msg := original.Copy()
		msg.SetContext(ctx)
		delay, said := WithNackDelay(msg), arrive(msg)
		said.topic, said.Stamp, said.Doubt = d.Topic, d.Sent, &c.loops.doubt
		_, err := protected(msg)
		if watch.stop(); err == nil {
			c.loops.acked.Store(true)
			return nil
		}
		if msg.Nack(); own != nil && c.observes() {
			return own
		}
		if c.observes() { // it never runs a handler again
			return err
		}
		if !engine.IsBlameless(err) {
			c.shared.LogFault(ctx, slog.LevelWarn, "message has failed, and is retried",
				append([]any{"topic", d.Topic, "cause", engine.CauseOf(err)}, engine.ClaimOf(err)...)...)
		}
		deadline.Sleep(ctx, min(delay.Or(defaults.NackDelay), MaxNackHold))
	}
	return fmt.Errorf("consumer %s: deliver: %w", c.config.Name, ctx.Err())
}

// hangWatch logs a run of a handler that is not over, with its COMMIT or rollback, when a service would give it up.
type hangWatch struct {
	of    *core
	topic string
	timer *time.Timer
}

func (w *hangWatch) start(ctx context.Context) {
	w.stop()
	w.timer = time.AfterFunc(feedback.HangsAfter(w.of.config.HandlerTimeout), func() {
		w.of.shared.LogFault(ctx, slog.LevelError, "Handler hangs, or the end of its transaction does; Deliver waits for it", "topic", w.topic,
			"timeout", w.of.config.HandlerTimeout.String(), "next", "look in a dump of the goroutines for a call that ignores its context, then restart the process")
	})
}

func (w *hangWatch) stop() {
	if w.timer != nil {
		w.timer.Stop()
	}
}

func (c *core) checkDelivery(d Delivery) error {
	if _, onlyCalls := c.config.Key.(noMessages); onlyCalls {
		return errors.New("Key: is NoMessages; give one that reads the message, such as JSONFields")
	}
	if d.Topic == "" {
		return errors.New("Topic: missing; a dead letter could not be redriven without it")
	}
	return nil
}
