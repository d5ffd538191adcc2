package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// order is the payload of every message.
type order struct {
	ID    string `json:"order_id" once:"key"`
	Cents int64  `json:"cents" once:"same"`
	Note  string `json:"note"`
}

func insertOrder(ctx context.Context, tx pgx.Tx, o order) error {
	_, err := tx.Exec(ctx, insertInvoice, o.ID, o.Cents, o.Note)
	return err
}

// runTyped runs a service that has only the typed handler, with batches of 100.
func runTyped(ctx context.Context, t *turn) error {
	s := oncebox.New(oncebox.Pool(t.pool, postgres.Config{Schema: schema}), oncebox.Config{
		Broker:  kafka.Broker{Addresses: strings.Join(t.Brokers, ",")},
		NoRelay: true, NoSweeper: true, NoMetrics: true, NoSignals: true, Logger: slog.New(slog.DiscardHandler),
	})
	oncebox.Handle(s, "billing", t.topic, insertOrder)
	s.Configure(func(c *oncebox.Settings) { c.Group, c.Batch, c.OnEvent = t.group, 100, t.count })
	return s.Run(ctx)
}

// addUntyped adds the middleware that has the same key and fingerprint, around a handler that decodes for itself.
func addUntyped(t *turn, router *message.Router) error {
	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		return err
	}
	t.key, t.fingerprint = consumer.JSONFields("order_id"), sameOrder
	return addClaimed(100, func(msg *message.Message) error {
		var o order
		if err := json.Unmarshal(msg.Payload, &o); err != nil {
			return err
		}
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		return insertOrder(msg.Context(), tx, o)
	})(t, router)
}
