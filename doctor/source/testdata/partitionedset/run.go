package partitionedset

import (
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"

	"github.com/oncebox/oncebox/outbox"
)

func run() {
	marshaler := kafka.NewWithPartitioningMarshaler(partitionKey)
	cqrs.NewEventBusWithConfig(outbox.NewPublisherWith(st, outbox.Config{Key: orderingKey}), cqrs.EventBusConfig{})
}
