// Command first bills an order that comes twice, and writes one invoice. It needs nothing but a Postgres.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	ctx := context.Background()
	pool := must(pgxpool.New(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN")))
	check(pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{}) // makes the schema "oncebox"
	}))
	must(pool.Exec(ctx, `CREATE TABLE IF NOT EXISTS invoice (order_id text)`))

	st := must(postgres.New(pool, postgres.Config{}))
	go must(consumer.NewSweeper(st, consumer.SweeperConfig{})).Run(ctx) // removes keys after a week
	sameOrder := dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}}
	billing := must(consumer.New(st, consumer.Config{
		Name:        "billing",                                 // stored with each key: don't rename it
		Key:         consumer.Metadata("order_id"),             // the same whenever the order is redelivered
		Fingerprint: must(consumer.JSONFingerprint(sameOrder)), // detects a different order with the same ID
	}))

	broker := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, nil)
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddConsumerHandler("billing", "orders", broker, bill).AddMiddleware(billing.Middleware)
	go func() { check(router.Run(ctx)) }()
	<-router.Running()

	order := message.NewMessage(watermill.NewUUID(), []byte(`{"cents": 1250}`))
	order.Metadata.Set("order_id", "o1")
	check(broker.Publish("orders", order, order)) // the producer got no answer, and sent it again
	fmt.Println("deliveries: 2, invoices:", must(pool.Exec(ctx, `SELECT FROM invoice`)).RowsAffected())
}

func bill(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context()) // commits the key and your writes together
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), `INSERT INTO invoice VALUES ($1)`, msg.Metadata.Get("order_id"))
	return err
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
