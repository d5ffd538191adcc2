package main

import (
	"context"
	"encoding/json"
	"hash/maphash"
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

// bookOrder also adds the order to one of 1,000 accounts, which other transactions update too.
func bookOrder(ctx context.Context, tx pgx.Tx, o order) error {
	err := insertOrder(ctx, tx, o)
	if err == nil {
		_, err = tx.Exec(ctx, `UPDATE account SET cents = cents + $2 WHERE id = $1`, maphash.String(accountSeed, o.ID)%1000, o.Cents)
	}
	return err
}

var accountSeed = maphash.MakeSeed()

func copyOrders(ctx context.Context, tx pgx.Tx, all []order) error {
	rows := pgx.CopyFromSlice(len(all), func(i int) ([]any, error) { return []any{all[i].ID, all[i].Cents, all[i].Note}, nil })
	_, err := tx.CopyFrom(ctx, pgx.Identifier{"invoice"}, []string{"order_id", "amount", "body"}, rows)
	return err
}

func handleEach(s *oncebox.Service[pgx.Tx], topic string) {
	oncebox.Handle(s, "billing", topic, insertOrder)
}

func bookEach(s *oncebox.Service[pgx.Tx], topic string) {
	oncebox.Handle(s, "billing", topic, bookOrder)
}

func handleAll(s *oncebox.Service[pgx.Tx], topic string) {
	oncebox.HandleAll(s, "billing", topic, copyOrders)
}

func (t *turn) service() *oncebox.Service[pgx.Tx] {
	return oncebox.New(oncebox.Pool(t.pool, postgres.Config{Schema: t.schema}), oncebox.Config{
		Broker:  kafka.Broker{Addresses: strings.Join(t.Brokers, ",")},
		NoRelay: true, NoSweeper: true, NoMetrics: true, NoSignals: true, Logger: slog.New(slog.DiscardHandler),
	})
}

// addTyped runs a service that has only one typed handler.
func addTyped(batch int, add func(s *oncebox.Service[pgx.Tx], topic string)) func(*turn, *message.Router) error {
	return func(t *turn, _ *message.Router) error {
		s := t.service()
		add(s, t.topic)
		s.Configure(func(c *oncebox.Settings) { c.Group, c.Batch, c.OnEvent = t.group, batch, t.count })
		t.run = s.Run
		return nil
	}
}

// addDecoding adds the plain handler that does what a typed one does.
func addDecoding(t *turn, router *message.Router) error {
	sub, err := watermillSubscriber(t)
	if err != nil {
		return err
	}
	router.AddConsumerHandler(t.group, t.topic, sub, func(msg *message.Message) error {
		var o order
		err := json.Unmarshal(msg.Payload, &o)
		if err == nil {
			err = pgx.BeginFunc(msg.Context(), t.pool, func(tx pgx.Tx) error { return insertOrder(msg.Context(), tx, o) })
		}
		if err == nil {
			t.committed()
		}
		return err
	})
	return nil
}

// addUntyped adds the middleware that has the same key and fingerprint, around a handler that decodes for itself.
func addUntyped(batch int) func(*turn, *message.Router) error {
	return func(t *turn, router *message.Router) error {
		sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
		if err != nil {
			return err
		}
		t.key, t.fingerprint = consumer.JSONFields("order_id"), sameOrder
		return addClaimed(batch, decodeAndInsert)(t, router)
	}
}

func decodeAndInsert(msg *message.Message) error {
	var o order
	if err := json.Unmarshal(msg.Payload, &o); err != nil {
		return err
	}
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	return insertOrder(msg.Context(), tx, o)
}
