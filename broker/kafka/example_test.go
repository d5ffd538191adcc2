//go:build !nokafka

package kafka_test

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/outbox"
)

func ExampleBroker() {
	db := oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	s := oncebox.New(db, oncebox.Config{Broker: kafka.Broker{Addresses: "localhost:9092"}})
	// Add handlers with oncebox.Handle.
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// A paid order is deleted from a compacted topic.
func Example_tombstone() {
	type OrderPaid struct {
		OrderID string `once:"key,nofingerprint"`
	}
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: kafka.Broker{Addresses: "localhost:9092"}})
	oncebox.Handle(s, "closing", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPaid) error {
		return oncebox.Publish(ctx, "open_orders", []byte(nil), func(m *outbox.Message) { m.Key = o.OrderID })
	})
	log.Println(s.Run(context.Background()))
}
