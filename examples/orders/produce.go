package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// What chaos does to orders, besides the kills.
const (
	failShare = 0.2  // fail when they are delivered first
	slowShare = 0.01 // take longer than the broker waits
	slowness  = redeliverAfter + redeliverAfter/2
)

// accounts share the orders, so that balances are contended for.
const accounts = 50

// tenantOf returns whose an account is. A tenant has five, and tenants sort as their accounts do.
func tenantOf(account int) string { return fmt.Sprintf("tenant-%02d", (account-1)/5) }

// order is one order and its fate, which only the seed and its number decide.
type order struct {
	OrderPlaced
	Twice      bool // published twice
	FailsFirst bool
	Takes      time.Duration
}

func makeOrder(s settings, number int) order {
	random := rand.New(rand.NewPCG(s.Seed, uint64(number)))
	o := order{
		OrderPlaced: OrderPlaced{ID: fmt.Sprintf("order-%d", number), Account: 1 + random.IntN(accounts), Cents: 1 + random.Int64N(100_00), Number: number},
		Twice:       random.Float64() < s.Duplicates,
		FailsFirst:  random.Float64() < failShare,
		Takes:       time.Duration(random.IntN(30)) * time.Millisecond,
	}
	if random.Float64() < slowShare {
		o.Takes = slowness
	}
	return o
}

// headerOrder repeats an order's ID in its metadata, where Watermill's Deduplicator reads it.
const headerOrder = "order_id"

// publish sends all orders. One that is published twice makes two messages, as from a
// producer that retries after a lost answer.
func publish(ctx context.Context, to brokers.Broker, topic string, s settings) error {
	var messages []brokers.Message
	for number := range s.Messages {
		o := makeOrder(s, number)
		payload, err := json.Marshal(o.OrderPlaced)
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		one := brokers.Message{Key: o.ID, Headers: map[string]string{headerOrder: o.ID}, Payload: payload}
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
