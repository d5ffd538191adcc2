//go:build !nosql

package main

import (
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func init() {
	serviceBrokers[brokers.SQL] = func(assignment) (broker.Broker, string) {
		var b sqlqueue.Broker
		b.Subscriber.Schema, b.Subscriber.Lease, b.Subscriber.PollInterval = "public", redeliverAfter, 10*time.Millisecond
		return b, brokers.Group
	}
}
