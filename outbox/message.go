package outbox

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Metadata keys that control how a Watermill message is stored. They are removed from its headers.
const (
	// MetadataKey is the ordering key.
	MetadataKey = "oncebox_ordering_key"
	// MetadataDelay is how long to delay the message, in the format of [time.ParseDuration].
	MetadataDelay = "oncebox_delay"
)

// Config controls how Watermill messages are converted to outbox messages. The zero value is ready to use.
type Config struct {
	// Key returns a message's ordering key, empty for none. Defaults to the metadata
	// [MetadataKey].
	Key func(topic string, msg *message.Message) string
	// LockKeys serializes transactions that append under the same key; see [store.Message].LockKey. Messages
	// are published in commit order without it. Defaults to false.
	LockKeys bool
}

// Encode converts a Watermill message to an outbox message, with the trace context of ctx. The UUID
// becomes the ID; if it is empty, an ID is derived when the message is stored.
func (c Config) Encode(ctx context.Context, topic string, msg *message.Message) (Message, error) {
	key := msg.Metadata.Get(MetadataKey)
	if c.Key != nil {
		key = c.Key(topic, msg)
	}
	encoded := Message{
		ID: msg.UUID, Topic: topic, Key: key, LockKey: c.LockKeys && key != "",
		Headers: maps.Clone(map[string]string(msg.Metadata)), Payload: msg.Payload,
	}
	delete(encoded.Headers, MetadataDelay)
	dropDelivery(&encoded)
	if text := msg.Metadata.Get(MetadataDelay); text != "" {
		delay, err := time.ParseDuration(text)
		if err != nil {
			return Message{}, fmt.Errorf("metadata %s: value of %d bytes is not a duration", MetadataDelay, len(text))
		}
		encoded.Delay = delay
	}
	inherit(ctx, &encoded)
	return encoded, nil
}

// EncodeAll is Encode for messages of one topic, in order.
func (c Config) EncodeAll(ctx context.Context, topic string, msgs ...*message.Message) ([]Message, error) {
	encoded := make([]Message, len(msgs))
	for i, msg := range msgs {
		var err error
		if encoded[i], err = c.Encode(ctx, topic, msg); err != nil {
			return nil, fmt.Errorf("message %d of %d: %w", i+1, len(msgs), err)
		}
	}
	return encoded, nil
}
