package main

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// books holds the results of a column.
type books struct {
	Consumer   string `json:"consumer"`
	Broker     string `json:"broker"`
	Messages   int    `json:"messages"` // different orders
	Deliveries int64  `json:"deliveries"`
	Blocked    int64  `json:"blocked"` // deliveries that were acked without running the handler
	Kills      int64  `json:"kills"`
	Effects    int    `json:"effects"`
	Lost       int    `json:"lost"`
	Doubled    int    `json:"doubled"`
	// Balanced reports whether each account's balance matches its invoices.
	Balanced bool `json:"balanced"`
	// Cents and DueCents are what is on the accounts, and what should be.
	Cents    int64 `json:"cents"`
	DueCents int64 `json:"due_cents"`
	// RelaysKilled and Published are about the events that announce the invoices.
	RelaysKilled int64     `json:"relays_killed"`
	Published    published `json:"published"`
	// Findings are those of the doctor, while everything ran.
	Findings []string `json:"findings"`
	// PerSecond is the throughput without kills, and PerSecondInBatches the same with shared transactions. Both are 0
	// if they were not measured.
	PerSecond          int `json:"messages_per_second,omitempty"`
	PerSecondInBatches int `json:"messages_per_second_in_batches,omitempty"`
}

func doBooks(ctx context.Context, db database, crew *crew, invoices []InvoiceIssued) (books, error) {
	s := crew.assignment.Settings
	b := books{
		Consumer: crew.assignment.Column, Broker: s.Broker, Messages: s.Messages, Deliveries: crew.deliveries.Load(),
		Blocked: crew.blocked.Load(), Kills: crew.kills.Load(), RelaysKilled: crew.relayKills.Load(),
	}
	for number := range s.Messages {
		b.DueCents += makeOrder(s, number).Cents
	}
	balances, err := db.balances(ctx)
	if err != nil {
		return books{}, fmt.Errorf("read balances: %w", err)
	}
	effects, invoiced := make(map[string]int), make(map[int]int64)
	for _, one := range invoices {
		invoiced[one.Account] += one.Cents
		if effects[one.Order]++; effects[one.Order] == 2 {
			b.Doubled++
		}
	}
	b.Effects, b.Lost, b.Balanced = len(invoices), b.Messages-len(effects), true
	for account, cents := range balances {
		b.Cents += cents
		b.Balanced = b.Balanced && cents == invoiced[account]
	}
	return b, nil
}

// balance returns an error if the totals are wrong.
func (b books) balance() error {
	events := published{Events: b.Effects}
	if b.Broker != brokers.Kafka && b.Broker != brokers.NATS { // the others publish at least once
		events.Doubled = b.Published.Doubled
		events.Events += events.Doubled
	}
	if b.Lost == 0 && b.Doubled == 0 && b.Effects == b.Messages && b.Balanced && b.Cents == b.DueCents && b.Published == events {
		return nil
	}
	return fmt.Errorf("the books of %s don't balance: %d lost, %d doubled, %d effects for %d orders, %d cents where %d are due, accounts agree with invoices: %v; %d events, %d lost, %d doubled, %d reordered",
		b.Consumer, b.Lost, b.Doubled, b.Effects, b.Messages, b.Cents, b.DueCents, b.Balanced,
		b.Published.Events, b.Published.Lost, b.Published.Doubled, b.Published.Reordered)
}
