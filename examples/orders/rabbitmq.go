//go:build !norabbitmq

package main

import (
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func init() {
	serviceBrokers[brokers.RabbitMQ] = func(told assignment) (broker.Broker, string) {
		b := amqp.Broker{URL: told.At.RabbitMQ}
		b.Subscriber.Concurrency = concurrency
		b.Sink.Route = func(one store.Outgoing) (exchange, routingKey string) { return "", one.Topic } // each topic is a queue
		return b, told.Orders
	}
}
