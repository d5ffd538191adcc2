// Command service is a shop's service that compiles with the last release of oncebox, and with this tree.
//
// `service migrate` makes the tables. `service` runs a consumer and a relay until SIGTERM.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err := run(ctx, os.Getenv("UPGRADE_NAME"), len(os.Args) > 1 && os.Args[1] == "migrate")
	stop()
	if err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "service:", err)
		os.Exit(1)
	}
}

// run uses the schema and the streams that begin with a name.
func run(ctx context.Context, name string, migrate bool) error {
	pool, err := pgxpool.New(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return err
	}
	defer pool.Close()
	if migrate {
		return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
			return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: name})
		})
	}
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"), natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1))
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	config := postgres.Config{Schema: name}
	if os.Getenv(sealed.DefaultVariable) != "" {
		if config.Encryption, err = sealed.FromEnvironment(sealed.DefaultVariable); err != nil {
			return err
		}
	}
	st, err := postgres.New(pool, config)
	if err != nil {
		return err
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		return err
	}
	orders, err := nats.NewSubscriber(nats.Config{
		Conn: conn, Stream: name + "_orders", Durable: "billing", Concurrency: 4, AckWait: 5 * time.Second, HandlerTimeout: 2 * time.Second,
	})
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", name+"_orders", orders, func(msg *message.Message) error {
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		order := msg.Metadata.Get("order_id")
		if _, err := tx.Exec(msg.Context(), `INSERT INTO `+name+`.invoice VALUES ($1::text::bigint)`, order); err != nil {
			return err
		}
		return outbox.Append(msg.Context(), st, outbox.Message{Topic: name + "_events", Key: order, Payload: []byte(order)})
	}).AddMiddleware(billing.Middleware)
	to, err := sink.New(js, sink.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{LeaseFor: 3 * time.Second, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	relayed := make(chan error, 1)
	go func() { relayed <- relay.Run(ctx) }()
	if err := router.Run(ctx); err != nil {
		return err
	}
	return <-relayed
}
