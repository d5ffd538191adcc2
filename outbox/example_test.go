package outbox_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// Without a consumer and without Watermill: the message leaves if and only if the invoice is there.
func ExampleAppend() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		panic(err)
	}
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, "o1"); err != nil {
			return err
		}
		return outbox.Append(ctx, st.Tx(tx), outbox.Message{
			Topic: "invoices", Key: "account-7", Payload: []byte(`{"order": "o1"}`),
		})
	})
	if err != nil {
		panic(err)
	}
	st.Wake() // optional: wakes the relays
}

func TestExampleAppend_StoresTheMessageWithTheInvoice(t *testing.T) {
	conn := pgtest.Example(t, `CREATE TABLE invoice (order_id text)`, ExampleAppend)
	var invoices, messages int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM invoice), (SELECT count(*) FROM oncebox.outbox)`).
		Scan(&invoices, &messages))
	require.Equal(t, []int{1, 1}, []int{invoices, messages})
}

// A relay publishes what transactions have stored. This one does so through a publisher of Watermill;
// Kafka, NATS and RabbitMQ have sinks of their own.
func ExampleNewRelay() {
	st := memory.New() // postgres.New in earnest
	broker := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	to, err := sink.New(broker, sink.Config{})
	if err != nil {
		panic(err)
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- relay.Run(ctx) }() // in as many processes as you like

	invoices, err := broker.Subscribe(ctx, "invoices")
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.NoMessages()})
	if err != nil {
		panic(err)
	}
	_, err = billing.Do(ctx, dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
		return outbox.Append(ctx, st, outbox.Message{Topic: "invoices", Payload: []byte("invoice of o1")})
	})
	if err != nil {
		panic(err)
	}
	invoice := <-invoices
	fmt.Printf("%s\n", invoice.Payload)
	invoice.Ack()
	stop()
	fmt.Println(<-stopped)
	// Output:
	// invoice of o1
	// <nil>
}
