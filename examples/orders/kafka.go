//go:build !nokafka

package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func init() {
	serviceBrokers[brokers.Kafka] = func(told assignment) (broker.Broker, string) {
		b := kafka.Broker{Addresses: told.At.Kafka}
		b.Subscriber.Options = []kgo.Opt{kgo.InstanceID(told.Process)} // it resumes the partitions of its killed predecessor
		b.Subscriber.SessionTimeout, b.Subscriber.CommitEvery = redeliverAfter, 100*time.Millisecond
		b.Sink.PublishTimeout = 5 * time.Second
		return b, brokers.Group + "-" + told.Orders
	}
}
