package consumer

import (
	"bytes"
	"maps"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Handlers modify messages, for example by decrypting the payload in place or adding metadata. The
// subscriber (for redelivery), the dead letter and the next run share those bytes, so each run gets a copy.

// original returns msg as it is now. Its payload and its metadata are never changed if each run of a handler has
// been given a copy.
func original(msg *message.Message) *message.Message {
	return &message.Message{UUID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata}
}

// copyOnto resets msg to a copy of came.
func copyOnto(msg, came *message.Message) {
	msg.UUID, msg.Payload, msg.Metadata = came.UUID, bytes.Clone(came.Payload), maps.Clone(came.Metadata)
}
