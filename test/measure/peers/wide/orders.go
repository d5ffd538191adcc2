package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

const (
	billing       = "billing"
	horizon       = 14 * 24 * time.Hour
	insertInvoice = `INSERT INTO invoice VALUES ($1, $2)`
)

// order and invoiced are the README's messages.
type order struct {
	ID      string `json:"order_id" once:"key"`
	Account string `json:"account"`
	Cents   int64  `json:"cents" once:"same"`
}

type invoiced struct {
	ID string `json:"order_id" once:"order"`
}

func orderID(number int) string   { return fmt.Sprint("o", number) }
func accountOf(number int) string { return fmt.Sprint("a", number%1000) }

func orderJSON(number int) []byte {
	return fmt.Appendf(nil, `{"order_id":%q,"account":%q,"cents":1250}`, orderID(number), accountOf(number))
}

// sameCents is the fingerprint that the tags of order stand for.
var sameCents = dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}}

// orderKey is the key that the tags of order stand for.
var orderKey = consumer.JSONFields("order_id")

func bill(ctx context.Context, tx pgx.Tx, placed order) error {
	_, err := tx.Exec(ctx, insertInvoice, placed.ID, placed.Cents)
	return err
}

// commitInvoice is the unprotected handler, which has a transaction of its own.
func (t *turn) commitInvoice(ctx context.Context, placed order) error {
	return pgx.BeginFunc(ctx, t.pool, func(tx pgx.Tx) error { return bill(ctx, tx, placed) })
}

// billPlainly decodes, commits and counts an order.
func (t *turn) billPlainly(ctx context.Context, payload []byte) error {
	var placed order
	if err := json.Unmarshal(payload, &placed); err != nil {
		return err
	}
	if err := t.commitInvoice(ctx, placed); err != nil {
		return err
	}
	t.add(1)
	return nil
}

// defaultsOn is the configuration of a service that says nothing, and leaves signals to the benchmark.
func defaultsOn(source broker.Broker) oncebox.Config {
	return oncebox.Config{Broker: source, NoSignals: true, Logger: slog.New(slog.DiscardHandler)}
}

func (t *turn) newService(source broker.Broker) *oncebox.Service[pgx.Tx] {
	return oncebox.New(oncebox.Postgres(t.dsn), defaultsOn(source))
}
