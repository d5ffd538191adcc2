package consumer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers/carry"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/wiring"
	"github.com/oncebox/oncebox/outbox"
)

// A router publishes what a handler returns after all middleware has ended, which is after COMMIT. So the consumer gives those messages to the
// handler's publisher itself. They miss the router's decorators, and a consumer refuses to run if those would have changed them.

// publisherOf returns the outbox.Publisher of a message's handler, or nil if it has another.
func publisherOf(ctx context.Context) destination.Publisher[*message.Message] {
	return destination.PublisherNamed[*message.Message](message.PublisherNameFromCtx(ctx))
}

// passesOn reports whether the handler's messages go to the router as if oncebox were not there: in observe mode, unless its publisher is
// an outbox, which takes them only inside the transaction.
func (c *core) passesOn(ctx context.Context) bool {
	return c.observes() && publisherOf(ctx) == nil
}

// send stores what the handler has returned in its transaction, which ctx carries. The message's own context may have ended with the handler.
func (in *incoming) send(ctx context.Context, produced []*message.Message) error {
	if len(produced) == 0 {
		return nil
	}
	topic, store := message.PublishTopicFromCtx(ctx), publisherOf(ctx)
	switch {
	case store == nil && in.of.roles.Appender == nil:
		return engine.ErrNoOutbox
	case topic == "":
		return engine.ErrNoTopic
	case store != nil:
		in.firstSent, in.sentTo = produced[0], topic
		return store(ctx, topic, produced)
	}
	encoded, err := outbox.Config{}.EncodeAll(ctx, topic, produced...)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return rebuild.Append(ctx, in.of.roles.Appender, encoded...)
}

// trialTimeout is how long a message may take from the consumer to the publisher.
const trialTimeout = 5 * time.Second

var errDecorated = errors.New("a decorator of the router's publishers, or middleware outside the consumer, changes or drops the messages that the handler returns. " +
	"They are stored before that code runs: move it into middleware inside the consumer, or use the Middleware of a service, which runs it in the transaction")

// trial finds out whether the messages of one handler reach its publisher as they were returned.
type trial struct {
	begun, isChanged atomic.Bool
	arrived          chan struct{}
	deadline         atomic.Pointer[time.Time] // nil unless other messages wait for the result
}

// trialFor returns that of a message's handler.
func (c *core) trialFor(ctx context.Context) *trial {
	found, known := c.trials.Load(message.HandlerNameFromCtx(ctx))
	if !known {
		found, _ = c.trials.LoadOrStore(message.HandlerNameFromCtx(ctx), &trial{arrived: make(chan struct{})})
	}
	own, _ := found.(*trial)
	return own
}

// tryPublisher ends a delivery whose handler has a publisher that is refused. It also ends the handler's first delivery with a nack, and
// returns a probe for the router to publish. That needs outer code which does not act on a success.
func (c *core) tryPublisher(msg *message.Message) (probe []*message.Message, ended bool, outcome error) {
	ctx := msg.Context()
	topic, publisher := message.PublishTopicFromCtx(ctx), message.PublisherNameFromCtx(ctx)
	if topic == "" || publisher == destination.NoPublisher || c.observes() {
		return nil, false, nil
	}
	var refusal error
	switch own := c.trialFor(ctx); {
	case publisherOf(ctx) == nil:
		refusal = fmt.Errorf("its publisher is a %s, which can't join the transaction: give the handler outbox.NewPublisher, and that broker to the relay", publisher)
	case ctx.Value(witnessKey{}) != nil: // the outer consumer has tried
	case !own.begun.Load() && wiring.OuterCode() != wiring.Unknown && own.beginAhead(msg):
		return []*message.Message{own.probeOf(topic, message.NewMessage("oncebox-probe", []byte("{}")))}, true, nil
	case own.hasFailed(ctx):
		refusal = errDecorated
	}
	if refusal == nil {
		return nil, false, nil
	}
	c.shared.LogFault(ctx, slog.LevelError, "consumer is refused, and its messages wait", "handler", message.HandlerNameFromCtx(ctx), "error", refusal)
	return nil, true, c.shared.RefuseOrBury(despiteEarlyAck(msg), &c.newIncoming(msg, dispatch{}).Message, dedup.ClassInfrastructure, refusal).Err()
}

// beginAhead nacks a message for the trial, and reports whether it has.
func (t *trial) beginAhead(msg *message.Message) bool {
	said := arrivalOf(msg)
	if said != nil && (said.Last || said.Scarce) || !t.deadline.CompareAndSwap(nil, new(time.Now().Add(trialTimeout))) {
		return false
	}
	if t.begun.Store(true); said != nil && said.Delay != nil {
		said.Delay.Skip()
	}
	if !msg.Nack() { // it is acked, so it will not come again
		t.deadline.Store(nil)
		return false
	}
	return true
}

// hasFailed waits for the end of a trial that has begun ahead.
func (t *trial) hasFailed(ctx context.Context) bool {
	if end := t.deadline.Load(); end != nil {
		deadline.SleepOr(context.WithoutCancel(ctx), time.Until(*end), t.arrived)
	}
	return t.deadline.Load() != nil || t.isChanged.Load()
}

// probeOf returns a copy of an event, which the publisher compares instead of storing it. Events inherit trace and correlation ID in any case.
func (t *trial) probeOf(topic string, event *message.Message) *message.Message {
	ownHeaders := func(msg *message.Message) map[string]string {
		inherited, own := carry.Pick(msg.Metadata), maps.Clone(msg.Metadata)
		maps.DeleteFunc(own, func(name, value string) bool { return value == "" || inherited[name] != "" })
		return own
	}
	probe := event.Copy()
	probe.Payload = bytes.Clone(event.Payload)
	probe.SetContext(destination.AsProbe(context.Background(), func(arrivedTopic string, arrived *message.Message) {
		if arrivedTopic != topic || arrived.UUID != event.UUID || !bytes.Equal(arrived.Payload, event.Payload) || !maps.Equal(ownHeaders(arrived), ownHeaders(event)) {
			t.isChanged.Store(true)
		}
		if t.deadline.Swap(nil) != nil {
			close(t.arrived)
		}
	}))
	return probe
}

// triedAfterwards returns a probe of the first event that a handler has stored, if no trial could begin ahead.
func (in *incoming) triedAfterwards() []*message.Message {
	found, _ := in.of.trials.Load(in.Handler)
	own, _ := found.(*trial)
	if own == nil || in.Nested || in.firstSent == nil || own.begun.Swap(true) {
		return nil
	}
	return []*message.Message{own.probeOf(in.sentTo, in.firstSent)}
}
