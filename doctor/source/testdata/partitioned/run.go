package partitioned

import (
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"

	"github.com/oncebox/oncebox/outbox"
)

func run() {
	marshaler := kafka.NewWithPartitioningMarshaler(partitionKey) // finds partition-key-lost
	cqrs.NewEventBusWithConfig(outbox.NewPublisher(st), cqrs.EventBusConfig{})
}
