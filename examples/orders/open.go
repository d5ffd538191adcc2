//go:build !nokafka

package main

import "github.com/oncebox/oncebox/test/brokers/withkafka"

// openBroker connects to a broker by its name.
var openBroker = withkafka.Open
