// Package kafkaloop is for a loop on franz-go; see package loop.
package kafkaloop

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
)

// Delivery returns a record as oncebox's own subscriber reads it; see [kafka.Unmarshal]. Its ordering key is the record's.
func Delivery(record *kgo.Record) consumer.Delivery {
	msg := kafka.Unmarshal(record)
	return consumer.Delivery{ID: msg.UUID, Payload: msg.Payload, Metadata: msg.Metadata, Sent: record.Timestamp}
}
