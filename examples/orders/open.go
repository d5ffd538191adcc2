//go:build !nokafka

package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/test/brokers"
)

// openBroker connects to a broker by its name.
var openBroker = brokers.Open

// kafkaBroker lets a process resume the partitions of its killed predecessor.
func kafkaBroker(told assignment) broker.Broker {
	b := kafka.Broker{Addresses: told.At.Kafka}
	b.Subscriber.Options = []kgo.Opt{kgo.InstanceID(told.Process)}
	b.Subscriber.SessionTimeout, b.Subscriber.CommitEvery = redeliverAfter, 100*time.Millisecond
	b.Sink.PublishTimeout = 5 * time.Second
	return b
}
