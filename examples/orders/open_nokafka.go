//go:build nokafka

package main

import (
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/test/brokers"
)

// openBroker connects to a broker by its name. `make demo` builds without Kafka's client unless it is asked
// for: that is a third of the download.
var openBroker = brokers.Open

// kafkaBroker is never reached, since openBroker has refused Kafka before.
func kafkaBroker(assignment) broker.Broker { return nil }
