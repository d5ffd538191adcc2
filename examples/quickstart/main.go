// Command quickstart is the service of docs/quickstart.md. It needs the variables, topics and tables of that page, and runs until
// it is stopped.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
)

type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"` // the fingerprint
}

type Invoiced struct {
	OrderID string `json:"order_id" once:"order"` // the ordering key, and so the record's key
}

func main() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{
		Broker: kafka.Broker{Addresses: os.Getenv("ONCEBOX_KAFKA_BROKERS"), Options: login()},
		Listen: "localhost:8080",
	})
	oncebox.Handle(s, "billing", "orders", bill) // billing is also the consumer group
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func bill(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
	if _, err := tx.Exec(ctx, `INSERT INTO invoice VALUES ($1, $2)`, o.OrderID, o.Cents); err != nil {
		return err
	}
	return oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID})
}

func login() []kgo.Opt {
	user := scram.Auth{User: os.Getenv("ONCEBOX_KAFKA_USER"), Pass: os.Getenv("ONCEBOX_KAFKA_PASSWORD")}
	if user.User == "" {
		return nil
	}
	return []kgo.Opt{kgo.DialTLS(), kgo.SASL(user.AsSha512Mechanism())}
}
