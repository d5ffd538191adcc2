//go:build !nosqs

package main

import (
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func init() {
	serviceBrokers[brokers.SQS] = func(assignment) (broker.Broker, string) {
		client, _ := sqstest.NewClient(nil) // the orders were published with the same settings
		return sqs.Broker{Client: client, Subscriber: sqs.Config{Concurrency: concurrency, Visibility: redeliverAfter}}, brokers.Group
	}
}
