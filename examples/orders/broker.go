package main

import (
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// serviceBrokers return the broker of a service, with the short timeouts that the other columns have. The consumer's
// name is that of its group, durable or queue, which package brokers watches. The other brokers have files of their own,
// which `make demo` leaves out unless it is asked for them.
var serviceBrokers = map[string]func(told assignment) (_ broker.Broker, consumer string){
	brokers.NATS: func(told assignment) (broker.Broker, string) {
		b := nats.Broker{URL: told.At.NATS}
		b.Subscriber.Concurrency, b.Subscriber.AckWait = concurrency, redeliverAfter
		b.Subscriber.HandlerTimeout = redeliverAfter / 2 // not true of slow ones, which are to be overtaken
		return b, brokers.Group
	},
}
