// This command invoices the orders of a queue, with a loop of amqp091 and the queries of sqlc on a pool of pgx.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	amqp "github.com/rabbitmq/amqp091-go"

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
	queries := onpgx.New(pool)
	bill := func(ctx context.Context, payload []byte) error {
		var order struct {
			ID    string
			Cents int64
		}
		if err := json.Unmarshal(payload, &order); err != nil {
			return err
		}
		return queries.CreateInvoice(ctx, onpgx.CreateInvoiceParams{OrderID: order.ID, Cents: order.Cents})
	}
	conn, err := amqp.Dial(os.Getenv("ONCEBOX_AMQP_URL"))
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	messages, err := channel.ConsumeWithContext(ctx, os.Getenv("TOPIC"), "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for m := range messages {
		if err := bill(ctx, m.Body); err != nil {
			log.Print(err)
		}
		if err := m.Ack(false); err != nil {
			return err
		}
	}
	return amqp.ErrClosed
}
