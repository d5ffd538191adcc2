package main

import (
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/brokers"
)

// serviceBroker returns the broker of a service, with the short timeouts that the other columns have. The consumer's
// name is that of its group, durable or queue, which package brokers watches.
func serviceBroker(told assignment) (_ broker.Broker, consumer string) {
	switch told.Settings.Broker {
	case brokers.Kafka:
		return kafkaBroker(told), brokers.Group + "-" + told.Orders
	case brokers.NATS:
		b := nats.Broker{URL: told.At.NATS}
		b.Subscriber.Concurrency, b.Subscriber.AckWait = concurrency, redeliverAfter
		b.Subscriber.HandlerTimeout = redeliverAfter / 2 // not true of slow ones, which are to be overtaken
		return b, brokers.Group
	case brokers.RabbitMQ:
		b := amqp.Broker{URL: told.At.RabbitMQ}
		b.Subscriber.Concurrency = concurrency
		b.Sink.Route = func(one store.Outgoing) (exchange, routingKey string) { return "", one.Topic } // each topic is a queue
		return b, told.Orders
	}
	var b sqlqueue.Broker
	b.Subscriber.Schema, b.Subscriber.Lease, b.Subscriber.PollInterval = "public", redeliverAfter, 10*time.Millisecond
	return b, brokers.Group
}
