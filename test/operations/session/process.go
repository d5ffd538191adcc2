package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store/postgres"
)

// What tells a process which one it is, and where things are.
const (
	processVariable = "ONCEBOX_SESSION_PROCESS"
	brokerVariable  = "ONCEBOX_SESSION_NATS"
	metricsVariable = "ONCEBOX_SESSION_METRICS"
)

// Streams, which are topics as well.
const (
	orders   = "orders"
	invoices = "invoices"
	refunds  = "refunds"
)

// kindHeader says what an order is for: the topic on which the shop tells of it.
const kindHeader = "kind"

// process is one of the shop's.
type process struct {
	store *postgres.Store
	conn  *natsgo.Conn
}

var processes = map[string]func(*process, context.Context) error{
	"worker": (*process).handleOrders, "relay": (*process).publish, "sweeper": (*process).sweep,
}

// work runs a process until it is killed.
func work(ctx context.Context, name string) error {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	pool, err := pgxpool.New(ctx, os.Getenv(dsnVariable))
	if err != nil {
		return err
	}
	defer pool.Close()
	var p process
	if p.store, err = postgres.New(pool, postgres.Config{}); err != nil {
		return err
	}
	if p.conn, err = natsgo.Connect(os.Getenv(brokerVariable), natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1)); err != nil {
		return err
	}
	defer p.conn.Close()
	run, known := processes[name]
	if !known {
		return fmt.Errorf("%s: no such process", name)
	}
	return run(&p, ctx)
}

// handleOrders writes an invoice for each order, and tells of it. It also offers the metrics.
func (p *process) handleOrders(ctx context.Context) error {
	m, err := metrics.New(metrics.Config{})
	if err != nil {
		return err
	}
	if err := m.WatchStore(p.store, metrics.StoreConfig{Every: scrapeEvery / 2}); err != nil {
		return err
	}
	billing, err := consumer.New(p.store, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), OnEvent: m.Consumer})
	if err != nil {
		return err
	}
	sub, err := nats.NewSubscriber(nats.Config{Conn: p.conn, Stream: orders, Durable: "billing"})
	if err != nil {
		return err
	}
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddConsumerHandler("billing", orders, sub, p.bill).AddMiddleware(billing.Middleware)

	server := &http.Server{Addr: os.Getenv(metricsVariable), Handler: promhttp.Handler(), ReadHeaderTimeout: time.Second}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return router.Run(ctx) })
	g.Go(func() error {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	g.Go(func() error { <-ctx.Done(); return server.Close() })
	return g.Wait()
}

func (p *process) bill(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	if _, err := tx.Exec(msg.Context(), `INSERT INTO public.invoice (order_id) VALUES ($1)`, msg.Metadata.Get("order_id")); err != nil {
		return err
	}
	return outbox.Append(msg.Context(), p.store, outbox.Message{Topic: msg.Metadata.Get(kindHeader), Key: "account-7", Payload: msg.Payload})
}

// publish gives messages up sooner than by default, and lets others take over sooner.
func (p *process) publish(ctx context.Context) error {
	js, err := jetstream.New(p.conn)
	if err != nil {
		return err
	}
	to, err := sink.New(js, sink.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(p.store, to, outbox.RelayConfig{
		LeaseFor: time.Second, PollMax: 50 * time.Millisecond, MaxAttempts: 3, RetryMin: 50 * time.Millisecond, RetryMax: 100 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	return relay.Run(ctx)
}

func (p *process) sweep(ctx context.Context) error {
	sweeper, err := consumer.NewSweeper(p.store, consumer.SweeperConfig{})
	if err != nil {
		return err
	}
	return sweeper.Run(ctx)
}
