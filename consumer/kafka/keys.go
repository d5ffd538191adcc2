package kafka

import (
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// Coordinates returns a Keyer that uses the record's partition, offset and timestamp, with the topic as the scope.
// Such a key identifies the stored record, not the intent: it detects redeliveries, but not a producer that
// publishes twice or a mirror that copies the topic. The timestamp distinguishes the offsets of a recreated topic
// from the old ones. For a message that did not come from [Unmarshal], the error wraps consumer.ErrNoKey, so
// consumer.FirstOf tries the next Keyer.
//
// The record's Kafka key is not used: it usually identifies an entity, which many records share.
func Coordinates() consumer.Keyer {
	return subscription.Coordinates(MetadataTopic, MetadataPartition, MetadataOffset, MetadataTimestamp)
}
