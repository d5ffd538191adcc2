package kafka_test

import (
	"context"
	"os"
	"strings"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store/memory"
)

// A whole program is in the folder examples/kafka.
func ExampleNewTransactional() {
	ctx, st := context.Background(), memory.New() // postgres.New in earnest
	brokers := strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")
	to, err := sink.NewTransactional(ctx, sink.Config{Brokers: brokers})
	if err != nil {
		panic(err)
	}
	defer to.Close()
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
	if err != nil {
		panic(err)
	}
	err = relay.Run(ctx) // until ctx ends
	if err != nil {
		panic(err)
	}
}

// This sink needs no Kafka transactions, but may publish a message again after a crash.
func ExampleNew() {
	ctx, st := context.Background(), memory.New() // postgres.New in production
	to, err := sink.New(sink.Config{Brokers: strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")})
	if err != nil {
		panic(err)
	}
	defer to.Close()
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
	if err != nil {
		panic(err)
	}
	if err := relay.Run(ctx); err != nil { // until ctx ends
		panic(err)
	}
}
