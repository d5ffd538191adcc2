package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/test/brokers"
)

// What chaos does to orders, besides the kills.
const (
	failShare = 0.2  // fail when they are delivered first
	slowShare = 0.01 // take longer than the broker waits
	slowness  = redeliverAfter + redeliverAfter/2
)

// accounts share the orders, so that balances are contended for.
const accounts = 50

// order is one order and its fate, which only the seed and its number decide.
type order struct {
	ID         string
	Account    int
	Cents      int64
	Twice      bool // published twice
	FailsFirst bool
	Takes      time.Duration
}

func makeOrder(s settings, number int) order {
	random := rand.New(rand.NewPCG(s.Seed, uint64(number)))
	o := order{
		ID:         fmt.Sprintf("order-%d", number),
		Account:    random.IntN(accounts),
		Cents:      1 + random.Int64N(100_00),
		Twice:      random.Float64() < s.Duplicates,
		FailsFirst: random.Float64() < failShare,
		Takes:      time.Duration(random.IntN(30)) * time.Millisecond,
	}
	if random.Float64() < slowShare {
		o.Takes = slowness
	}
	return o
}

// The metadata that an order travels with.
const (
	headerOrder  = "order_id"
	headerNumber = "number"
)

// publish sends all orders. One that is published twice makes two messages, as from a
// producer that retries after a lost answer.
func publish(ctx context.Context, to brokers.Broker, topic string, s settings) error {
	var messages []brokers.Message
	for number := range s.Messages {
		o := makeOrder(s, number)
		one := brokers.Message{Key: o.ID, Headers: map[string]string{headerOrder: o.ID, headerNumber: strconv.Itoa(number)}}
		messages = append(messages, one)
		if o.Twice {
			messages = append(messages, one)
		}
	}
	if err := to.Publish(ctx, topic, messages...); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	return nil
}
