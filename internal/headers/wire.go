package headers

import (
	"context"
	"maps"
	"slices"
)

// OnWire is the header of a dead letter, and of its redriven copy, that holds its [Wire]. Sinks remove it.
const OnWire = "oncebox_wire"

// Tombstone with the value "true" marks a Kafka record whose value is null, since no store keeps nil apart from empty.
const Tombstone = "kafka_tombstone"

// WasNil is the value of [Tombstone] with which the outbox tells a nil payload from an empty one. The relay removes it.
const WasNil = "nil"

// MarkNil returns the headers with which a message is appended. A message with a key and a nil payload deletes that key on Kafka. A
// redriven copy has the headers of its original.
func MarkNil(from map[string]string, key string, payload []byte) map[string]string {
	if payload != nil || key == "" || from[Tombstone] != "" || from[Redrive] != "" {
		return from
	}
	marked := map[string]string{Tombstone: WasNil}
	maps.Insert(marked, maps.All(from))
	return marked
}

// The brokers of a [Wire].
const (
	Kafka = "kafka"
	NATS  = "nats"
	AMQP  = "amqp"
)

// Wire is what a message had on its broker and a map of texts can't express. Only a sink for that broker uses it.
type Wire struct {
	Broker string `json:"broker,omitempty"`
	// Headers are those that were repeated, null, or of a type other than text, as they came. They replace the
	// message's headers of the same names.
	Headers []Field `json:"headers,omitempty"`
	// Properties are properties of AMQP that metadata lacks, or that a sink would set otherwise.
	Properties []Field `json:"properties,omitempty"`
	// Record is where a Kafka record was.
	Record *Record `json:"record,omitempty"`
}

// Record describes a Kafka record.
type Record struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	// NullKey and EmptyKey tell apart what the outbox stores alike.
	NullKey  bool `json:"null_key,omitempty"`
	EmptyKey bool `json:"empty_key,omitempty"`
}

// Names of [Wire.Properties].
const (
	MessageID       = "message_id"
	ContentEncoding = "content_encoding"
	ReplyTo         = "reply_to"
	AppID           = "app_id"
	Priority        = "priority"
)

// WireOf returns the [Wire] among a message's headers, or the zero value if it has none for this broker.
func WireOf(all map[string]string, broker string) Wire {
	if wire := Decode[Wire](all[OnWire]); wire.Broker == broker {
		return wire
	}
	return Wire{}
}

// Replaces reports whether the Wire's headers stand for the message's header of this name.
func (w Wire) Replaces(name string) bool {
	return slices.ContainsFunc(w.Headers, func(one Field) bool {
		return string(one.Name) == name || string(one.Name)+Base64 == name
	})
}

type wireKey struct{}

type wired struct {
	of   any
	wire Wire
}

// WithWire lets a subscriber attach a Wire to the context of a message, which of points to. Other messages may
// inherit that context.
func WithWire(ctx context.Context, of any, wire Wire) context.Context {
	if len(wire.Headers)+len(wire.Properties) == 0 {
		return ctx
	}
	return context.WithValue(ctx, wireKey{}, wired{of, wire})
}

// WireFrom returns what [WithWire] has attached for this message, as a value of [OnWire], or "".
func WireFrom(ctx context.Context, of any) string {
	if found, is := ctx.Value(wireKey{}).(wired); is && found.of == of {
		return Encode(found.wire)
	}
	return ""
}
