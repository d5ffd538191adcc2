package amqp

import "github.com/oncebox/oncebox/consumer"

// MessageID returns a Keyer that uses the producer's message ID. The scope is global, because a message that was
// dead-lettered and put back arrives through another queue. The key is only as good as that ID: one that changes
// with each retry detects no duplicate publish, and one shared by two intents loses the second. For a message
// without an ID, the error wraps consumer.ErrNoKey, so consumer.FirstOf tries the next Keyer.
//
// This package has no Coordinates Keyer: a message in a queue has no stable position.
func MessageID() consumer.Keyer { return consumer.Metadata(MetadataMessageID) }
