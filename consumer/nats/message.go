package nats

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/headers"
)

// Metadata that [Unmarshal] adds. Headers with these names are dropped, so the values come from the server, except
// for MetadataMsgID, which the producer chooses.
const (
	// MetadataStream is the name of the stream.
	MetadataStream = "nats_stream"
	// MetadataSequence is the message's number in the stream, decimal, from 1.
	MetadataSequence = "nats_sequence"
	// MetadataDelivered is how many times the durable has delivered the message, decimal,
	// this delivery included. With OrderingKey, it starts again at each takeover.
	MetadataDelivered = "nats_delivered"
	// MetadataTimestamp is when the stream stored the message: RFC 3339 with nanoseconds,
	// UTC. It is the same for every delivery.
	MetadataTimestamp = "nats_timestamp"
	// MetadataSubject is the subject that the message was published to.
	MetadataSubject = "nats_subject"
	// MetadataMsgID is the producer's Nats-Msg-Id. Absent when there is none.
	MetadataMsgID = "nats_msg_id"
)

// serverPrefix starts the names of headers that instruct the server. Copied to a produced
// message they would make it a duplicate of this one, or be refused.
const serverPrefix = "Nats-"

// Unmarshal converts a delivery from any producer into a Watermill message. The UUID is never empty: it is the
// Nats-Msg-Id if present, else Watermill's UUID header, else stream:sequence@time, which is unique even if the
// stream was recreated. Headers become metadata, and a header with several values becomes a JSON array. Server
// headers (Nats-…) are dropped. A message from an outbox gets back the ID and the headers that it was appended with,
// even if NATS could not carry them as they were. Unmarshal returns an error if msg was not delivered by JetStream.
func Unmarshal(msg jetstream.Msg) (*message.Message, error) {
	at, err := msg.Metadata()
	if err != nil {
		return nil, fmt.Errorf("read coordinates: %w", err)
	}
	return build(&nats.Msg{Subject: msg.Subject(), Header: msg.Headers(), Data: msg.Data()},
		at.Stream, at.Sequence.Stream, at.NumDelivered, at.Timestamp), nil
}

// unmarshal is Unmarshal for a pulled message. It also returns the server's metadata.
func unmarshal(msg *nats.Msg) (*message.Message, *nats.MsgMetadata, error) {
	at, err := msg.Metadata()
	if err != nil {
		return nil, nil, fmt.Errorf("read coordinates: %w", err)
	}
	return build(msg, at.Stream, at.Sequence.Stream, at.NumDelivered, at.Timestamp), at, nil
}

// prepare gives made its context, with what a consumer needs to know about the delivery of msg.
func prepare(ctx context.Context, made *message.Message, msg *nats.Msg, at *nats.MsgMetadata) {
	made.SetContext(headers.WithWire(ctx, made, wireOf(msg)))
	consumer.WithStamp(made, at.Timestamp, "nats")
	note := flow.NoteOf(made)
	note.Again = at.NumDelivered > 1
	note.Marker = len(msg.Data) == 0 && first(msg.Header["Nats-Marker-Reason"]) != "" // see SubjectDeleteMarkerTTL of a stream
}

func build(msg *nats.Msg, stream string, number, delivered uint64, stored time.Time) *message.Message {
	all := headers.DecodeNATS(msg.Header)
	metadata := make(message.Metadata, len(all)+6)
	for name, values := range all {
		if len(values) > 0 && !reserved(name) {
			metadata[name] = subscription.Joined(values)
		}
	}
	if encoded := msg.Header[headers.NATSEncoded]; len(encoded) > 0 {
		for name, values := range headers.DecodeNATS(nats.Header{headers.NATSEncoded: encoded}) {
			if headers.IsNATSServers(name) { // it was appended to an outbox, and the server has not seen it
				metadata[name] = values[0]
			}
		}
	}
	sequence := strconv.FormatUint(number, 10)
	metadata[MetadataStream] = stream
	metadata[MetadataSequence] = sequence
	metadata[MetadataDelivered] = strconv.FormatUint(delivered, 10)
	metadata[MetadataTimestamp] = stored.UTC().Format(time.RFC3339Nano)
	metadata[MetadataSubject] = msg.Subject

	uuid := first(all[subscription.UUIDHeader])
	if id := first(all[jetstream.MsgIDHeader]); id != "" {
		if uuid != "" && headers.IsNATSOwnID(id, first(all[headers.NATSRow])) {
			id = uuid
		}
		metadata[MetadataMsgID] = id
		uuid = id
	}
	if uuid == "" {
		uuid = stream + ":" + sequence + "@" + metadata[MetadataTimestamp]
	}
	made := message.NewMessage(uuid, msg.Data)
	made.Metadata = metadata
	return made
}

func reserved(name string) bool {
	switch name {
	case subscription.UUIDHeader, MetadataStream, MetadataSequence, MetadataDelivered,
		MetadataTimestamp, MetadataSubject, MetadataMsgID, headers.NATSRow, headers.NATSEncoded:
		return true
	}
	return len(name) >= len(serverPrefix) && strings.EqualFold(name[:len(serverPrefix)], serverPrefix)
}

// first is like Header.Get, but does not panic on a header without values.
func first(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[0]
}
