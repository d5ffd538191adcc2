// Package natsloop is for a loop on the package jetstream of nats.go; see package loop.
package natsloop

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/headers"
)

// Delivery returns a message as oncebox's own subscriber reads it; see [nats.Unmarshal], which also has its error. A marker that the server
// has written for a deleted subject reaches no handler.
func Delivery(received jetstream.Msg) (consumer.Delivery, error) {
	msg, err := nats.Unmarshal(received)
	if err != nil {
		return consumer.Delivery{}, err
	}
	if len(msg.Payload) == 0 && received.Headers().Get(jetstream.MarkerReasonHeader) != "" {
		msg.Metadata[headers.Marker] = "true"
	}
	sent, err := time.Parse(time.RFC3339Nano, msg.Metadata[nats.MetadataTimestamp])
	return consumer.Delivery{ID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata, Sent: sent}, err
}
