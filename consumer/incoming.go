package consumer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
	"github.com/oncebox/oncebox/store"
)

// incoming is a Watermill message on its way into the engine. It describes the message, and is its [engine.Reader].
type incoming struct {
	engine.Message
	of  *core
	msg *message.Message
	// arrival is that of the message, or of the one that it is a copy of. It may be nil.
	arrival *arrival
	// deferral is the subscription through which this consumer may defer the message, or nil.
	deferral *deferral
	// outer is the run of another consumer's handler that has passed the message on, or nil.
	outer *witness
	told  dispatch
	// ahead means that the message is only looked at, while the one before it commits.
	ahead bool
	// buried means that it has become a dead letter.
	buried bool
	// firstSent is the first message that its handler has returned to an outbox.Publisher, or nil. sentTo is the topic.
	firstSent *message.Message
	sentTo    string
}

// newIncoming describes msg as it is now. told is zero unless a processor of package cqrs has delivered it.
func (c *core) newIncoming(msg *message.Message, told dispatch) *incoming {
	if c.typed && decoded.SlotOf(msg.Context()) == nil { // its subscriber is not oncebox's
		msg.SetContext(decoded.With(msg.Context(), new(decoded.Slot)))
	}
	ctx := msg.Context()
	in := &incoming{of: c, msg: msg, told: told, arrival: arrivalOf(msg)}
	in.Message = engine.Message{
		Envelope: feedback.Envelope{ID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload}, Reader: in,
		Topic: message.SubscribeTopicFromCtx(ctx), Handler: message.HandlerNameFromCtx(ctx),
		AroundProcessor: c.aroundProcessor.Load(),
	}
	in.Workers, _ = ctx.Value(workersKey{}).(*engine.Workers)
	if in.arrival == nil {
		in.arrival, in.Copied = arrivalOfCopy(ctx, msg), true
	}
	if in.arrival != nil {
		if in.Arrival = &in.arrival.Arrival; in.arrival.deferral != nil && in.arrival.deferral.of == c {
			in.deferThrough(in.arrival.deferral)
		}
	}
	if in.outer, in.Nested = ctx.Value(witnessKey{}).(*witness); in.Nested {
		in.InsideAddressee = in.outer.redrive == msg.Metadata[headers.Redrive]
		if told.hook == engine.NoHook && in.outer.of == msg { // the claims of such a consumer have the type too
			in.told = in.outer.told
		}
	}
	return in
}

// deferThrough notes the subscription through which the message may be deferred.
func (in *incoming) deferThrough(d *deferral) {
	if in.deferral = d; d.config.OrderingKey != nil && in.arrival.Lanes == nil {
		in.OrderingKey = in.orderingKey
	}
}

// inputOf returns an input with what a router and a subscriber have put into ctx. of is nil for a call, which may be made in a handler.
func inputOf(ctx context.Context, of *engine.Message, run engine.Run) engine.Input {
	return engine.Input{Run: run, Message: of, Publishes: message.PublishTopicFromCtx(ctx) != "", Horizon: horizon.Of(ctx)}
}

// deliver hands the message to the engine. A nil error acks it.
func (in *incoming) deliver(handle func(context.Context, engine.Input) (engine.Result, engine.Outcome), run engine.Run) error {
	ctx, through := despiteEarlyAck(in.msg), false
	defer func() {
		if !through { // an outer retry or poison queue must not see the handler's partial changes
			in.reset()
		}
	}()
	var own error
	if handler := run; in.of.observes() {
		run = func(ctx context.Context, tx store.Tracking) (answer store.Answer, _ error) {
			answer, own = handler(ctx, tx)
			return answer, own
		}
	}
	_, outcome := handle(ctx, inputOf(ctx, &in.Message, run))
	err := outcome.Err()
	if err != nil && in.of.observes() && in.arrival != nil {
		in.arrival.Failure = cmp.Or(own, err)
	}
	through = err == nil && (!in.buried || !in.IsAcked(ctx))
	return err
}

// Handlers modify messages, for example by decrypting the payload in place or adding metadata. The
// subscriber (for redelivery), the dead letter and the next run share those bytes, so each run gets a copy.

// reset makes the message a copy of what has come.
func (in *incoming) reset() {
	in.msg.UUID, in.msg.Payload, in.msg.Metadata = in.ID, bytes.Clone(in.Payload), maps.Clone(in.Metadata)
	delete(in.msg.Metadata, headers.KeptKey)
}

// messageOf returns a message that shares the metadata and the payload of an envelope.
func messageOf(e feedback.Envelope) *message.Message {
	return &message.Message{UUID: e.ID, Payload: e.Payload, Metadata: e.Metadata}
}

// despiteEarlyAck returns the context in which to handle msg. Subscribers end it with the ack, but a message that was acked
// too early must still become a dead letter.
func despiteEarlyAck(msg *message.Message) context.Context {
	if bell.Closed(msg.Acked()) {
		return context.WithoutCancel(msg.Context())
	}
	return msg.Context()
}

func (in *incoming) Identify(ctx context.Context, id *engine.Identity) error {
	if in.ahead { // the key may depend on the router's context values
		defer in.msg.SetContext(in.msg.Context())
		in.msg.SetContext(in.arrival.inside(ctx))
	}
	if metadata, uuid := headers.AsOriginal(in.msg.Metadata, in.msg.UUID, in.of.config.Name); metadata != nil {
		defer func(metadata message.Metadata, uuid string) { in.msg.Metadata, in.msg.UUID = metadata, uuid }(in.msg.Metadata, in.msg.UUID)
		in.msg.Metadata, in.msg.UUID = metadata, uuid
	}
	if in.of.windowed {
		defer in.msg.SetContext(in.msg.Context())
		in.msg.SetContext(context.WithValue(in.msg.Context(), windowKey{}, &id.Window))
	}
	err := in.of.identify(in.msg, id)
	id.Hook, id.Type = cmp.Or(in.told.hook, id.Hook), cmp.Or(in.told.name, id.Type)
	return err
}

// BareKey reads the key as a retry would, which lacks the context of the subscriber; see [engine.BareReader].
func (in *incoming) BareKey() (dedup.Key, error) {
	key := ownKey(in.of.config.Key)
	if key == nil || in.told.hook != engine.NoHook { // such keys come from a decoded value
		return dedup.Key{}, errors.ErrUnsupported
	}
	bare := messageOf(in.Envelope)
	if metadata, uuid := headers.AsOriginal(in.Metadata, in.ID, in.of.config.Name); metadata != nil {
		bare.Metadata, bare.UUID = metadata, uuid
	}
	return key.Key(bare)
}

// orderingKey reads the message as its subscriber has given it. A service has no middleware that could have changed it.
func (in *incoming) orderingKey() string {
	msg := in.msg
	if raw := in.arrival.Raw; raw != nil && !in.of.shared.InService() {
		msg = messageOf(*raw)
		msg.SetContext(decoded.With(context.Background(), &in.arrival.Decoded))
	}
	return in.deferral.config.OrderingKey(msg)
}

// typeMetadata is where Watermill's marshalers put the name of a message's type.
const typeMetadata = "name"

// identify reads a message's identity by the functions of the configuration.
func (c Config) identify(msg *message.Message, id *engine.Identity) (err error) {
	if c.Wants != nil && !c.Wants(msg) {
		return engine.ErrUnwanted
	}
	if id.Kept.ID != "" {
		id.Key = id.Kept
	} else if err := id.SetKey(c.Key.Key(msg)); err != nil {
		return err
	}
	if c.Fingerprint != nil {
		if id.Fingerprint, err = c.Fingerprint(msg); err != nil {
			return fmt.Errorf("fingerprint: %w", err)
		}
	}
	id.Type = msg.Metadata.Get(typeMetadata)
	if version := c.version(); version != nil {
		id.SetVersion(version(msg))
	}
	return nil
}

// version returns Version, which observe mode ignores.
func (c Config) version() func(*message.Message) (entity string, version int64, err error) {
	if c.Mode == dedup.Observe {
		return nil
	}
	return c.Version
}

func (in *incoming) Stamp() (at time.Time) {
	if stamp := in.of.config.Stamp; stamp != nil {
		at = stamp(in.msg)
	} else if in.arrival != nil {
		at = in.arrival.Stamp
	}
	if at.Unix() <= 0 { // how brokers encode a missing timestamp
		return time.Time{}
	}
	return at
}

func (in *incoming) StoredMetadata() map[string]string {
	ctx := in.msg.Context()
	if in.arrival != nil && in.arrival.came != nil {
		ctx = in.arrival.came.Context()
	}
	return withWire(in.Metadata, headers.WireFrom(ctx, in.msg))
}

// withWire returns metadata with what the message's subscriber has noted for a redrive. It copies the map only to change it.
func withWire(metadata map[string]string, wire string) map[string]string {
	if wire == metadata[headers.OnWire] {
		return metadata
	}
	kept := make(map[string]string, len(metadata)+1)
	maps.Copy(kept, metadata)
	if kept[headers.OnWire] = wire; wire == "" {
		delete(kept, headers.OnWire)
	}
	return kept
}

func (in *incoming) IsAcked(ctx context.Context) bool {
	if in.arrival != nil && !in.Copied && in.arrival.batch != nil { // the messages that it stands for are not acked
		return false
	}
	return bell.Closed(in.msg.Acked()) || in.copiesAcked() && ctx.Err() != nil
}

// copiesAcked reports whether the message is a copy, made on the way from the subscriber, of one that is acked.
func (in *incoming) copiesAcked() bool {
	return in.arrival != nil && bell.Closed(in.arrival.of.Acked())
}

// Buried fails the run of a consumer around this one. If that consumer completed its claim, no redrive would get past it.
func (in *incoming) Buried() {
	in.buried = true
	if in.outer != nil && in.outer.id == in.ID && in.outer.handler == in.Handler {
		in.outer.buriedBy.Store(in.of)
	}
}

func (in *incoming) Next() *engine.Message {
	announce := in.arrival.next
	if announce == nil {
		return nil
	}
	msg := announce()
	if in.arrival.next = nil; msg == nil {
		return nil
	}
	next := &incoming{of: in.of, msg: msg, arrival: arrive(msg), ahead: true}
	next.Message = engine.Message{
		Envelope: feedback.Envelope{ID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload}, Reader: next,
		Topic: in.Topic, Handler: in.Handler, Arrival: &next.arrival.Arrival,
	}
	if in.deferral != nil {
		next.deferThrough(in.deferral)
	}
	return &next.Message
}
