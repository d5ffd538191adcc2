package nats

import (
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// MsgID returns a Keyer that uses the producer's Nats-Msg-Id, with the stream as the scope. The key is only as good
// as that ID: one that changes with each retry detects no duplicate publish, and one shared by two intents loses
// the second. The stream drops repeated IDs only within its duplicate window, two minutes by default; the claim
// does so for its whole retention. For a message without the header, the error wraps consumer.ErrNoKey, so
// consumer.FirstOf tries the next Keyer.
func MsgID() consumer.Keyer { return subscription.Coordinates(MetadataStream, MetadataMsgID) }

// Coordinates returns a Keyer that uses the message's stream sequence and the time it was stored, with the stream
// as the scope. Such a key identifies the stored message, not the intent: it detects redeliveries, but not a
// producer that publishes twice. The time distinguishes the sequences of a recreated stream from the old ones. For
// a message that did not come from [Unmarshal], the error wraps consumer.ErrNoKey.
func Coordinates() consumer.Keyer {
	return subscription.Coordinates(MetadataStream, MetadataSequence, MetadataTimestamp)
}
