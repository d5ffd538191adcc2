// Command earlier is a relay on Kafka that is built with the last release. Its arguments are the database's address, the file with its
// password, and Kafka's address, user and password.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	if err := relay(os.Args[1], os.Args[2], os.Args[3], scram.Auth{User: os.Args[4], Pass: os.Args[5]}); err != nil {
		if !errors.Is(err, store.ErrUnavailable) { // which the database is now and then
			fmt.Fprintln(os.Stderr, "earlier relay:", err)
		}
		os.Exit(1)
	}
}

func relay(database, passwordFile, broker string, login scram.Auth) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config, err := pgxpool.ParseConfig(database)
	if err != nil {
		return err
	}
	config.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
		password, err := os.ReadFile(passwordFile)
		conn.Password = string(password)
		return err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	to, err := kafka.NewTransactional(ctx, kafka.Config{
		Brokers: []string{broker}, Options: []kgo.Opt{kgo.SASL(login.AsSha256Mechanism())}, PublishTimeout: 5 * time.Second,
	})
	if err != nil {
		return err
	}
	defer to.Close()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	released, err := outbox.NewRelay(st, to, outbox.RelayConfig{LeaseFor: time.Second, PageMessages: 50, PollMax: 50 * time.Millisecond})
	if err != nil {
		return err
	}
	return released.Run(ctx)
}
