package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// published are the events of a column, as they stand in their topic.
type published struct {
	Events    int `json:"events"`
	Lost      int `json:"lost"`      // invoices without an event
	Doubled   int `json:"doubled"`   // events that announce an invoice again
	Reordered int `json:"reordered"` // events that come after a later one of their account
}

// awaitEvents waits until the relays have published all that is in the outbox.
func awaitEvents(ctx context.Context, st onceStore) error {
	for {
		state, err := st.State(ctx)
		if err != nil {
			return err
		}
		if state.Oldest() == 0 && state.Parked == 0 {
			return nil
		}
		if err := pretendToWork(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("gave up: events are not published: %w", err)
		}
	}
}

// readBack compares the events in their topic with the invoices.
func readBack(ctx context.Context, broker brokers.Broker, topic string, invoices []InvoiceIssued) (p published, err error) {
	missing := make(map[string]bool)
	for _, i := range invoices {
		missing[fmt.Sprint(i.Account, "/", i.Number)] = true
	}
	payloads, err := broker.Read(ctx, topic)
	if err != nil {
		return p, fmt.Errorf("read events: %w", err)
	}
	seen, last := make(map[string]bool), make(map[int]int64)
	for _, payload := range payloads {
		var i InvoiceIssued
		if err := json.Unmarshal(payload, &i); err != nil {
			return p, fmt.Errorf("read event: %w", err)
		}
		id := fmt.Sprint(i.Account, "/", i.Number)
		delete(missing, id)
		switch {
		case seen[id]:
			p.Doubled++
		case i.Number < last[i.Account]:
			p.Reordered++
		}
		seen[id] = true
		last[i.Account] = max(last[i.Account], i.Number)
		p.Events++
	}
	p.Lost = len(missing)
	return p, err
}
