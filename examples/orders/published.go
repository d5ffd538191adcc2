package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/brokers"
)

// published are the events of a column, as they stand in their topic.
type published struct {
	Events    int `json:"events"`
	Lost      int `json:"lost"`      // invoices without an event
	Doubled   int `json:"doubled"`   // events that announce an invoice again
	Reordered int `json:"reordered"` // events that come after a later one of their account
}

// awaitEvents waits until the relays have published all that is in the outbox.
func awaitEvents(ctx context.Context, st *postgres.Store) error {
	for {
		state, err := st.State(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(state.Buckets, func(one store.BucketState) bool { return one.Oldest > 0 }) {
			return nil
		}
		if err := pretendToWork(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("gave up: events are not published: %w", err)
		}
	}
}

// readBack compares the events in their topic with the invoices.
func readBack(ctx context.Context, pool *pgxpool.Pool, broker brokers.Broker, told assignment) (p published, err error) {
	missing, err := invoicesOf(ctx, pool, told.Schema)
	if err != nil {
		return p, err
	}
	payloads, err := broker.Read(ctx, told.Events)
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

func invoicesOf(ctx context.Context, pool *pgxpool.Pool, schema string) (map[string]bool, error) {
	rows, err := pool.Query(ctx, `SELECT account, number FROM `+schema+`.invoice`)
	if err != nil {
		return nil, err
	}
	all := make(map[string]bool)
	var account int
	var number int64
	_, err = pgx.ForEachRow(rows, []any{&account, &number}, func() error {
		all[fmt.Sprint(account, "/", number)] = true
		return nil
	})
	return all, err
}
