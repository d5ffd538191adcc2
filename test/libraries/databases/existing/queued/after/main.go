// This command invoices the orders of a queue, with a loop of amqp091 and the queries of sqlc on a pool of pgx.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onpgx"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	feed := &loop.Broker{Horizon: 7 * 24 * time.Hour}
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{Broker: feed, Listen: os.Getenv("LISTEN")})
	queries := onpgx.New(oncebox.Joined(s))
	bill := func(ctx context.Context, _ pgx.Tx, payload []byte) error {
		var order struct {
			ID    string
			Cents int64
		}
		if err := json.Unmarshal(payload, &order); err != nil {
			return err
		}
		return queries.CreateInvoice(ctx, onpgx.CreateInvoiceParams{OrderID: order.ID, Cents: order.Cents})
	}
	oncebox.Handle(s, "billing", "orders", bill)
	s.Configure(func(c *oncebox.Settings) { c.Key, c.MaxAttempts = consumer.JSONFields("id"), 3 })
	conn, err := amqp.Dial(os.Getenv("ONCEBOX_AMQP_URL"))
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	s.Go(func(ctx context.Context) error {
		messages, err := channel.ConsumeWithContext(ctx, os.Getenv("TOPIC"), "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for m := range messages {
			if err := feed.Deliver(ctx, "billing", consumer.Delivery{Payload: m.Body, Sent: m.Timestamp}); err != nil {
				return err
			}
			if err := m.Ack(false); err != nil {
				return err
			}
		}
		return cmp.Or(ctx.Err(), error(amqp.ErrClosed))
	})
	return s.Run(ctx)
}
