package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

var silent = slog.New(slog.DiscardHandler)

// serve runs a service until ctx ends. One that fails is started again, as by Kubernetes.
func (s *shop) serve(ctx context.Context) {
	for ctx.Err() == nil {
		if err := s.service(ctx); err != nil && ctx.Err() == nil {
			s.restarts.Add(1)
			slog.Info("a service has ended, and is started again", "error", err)
			time.Sleep(time.Second)
		}
	}
}

// service is a consumer, a relay and a sweeper in one process, with the settings as they come.
func (s *shop) service(ctx context.Context) error {
	pool, err := s.postgres.Service().Pool(ctx, 0)
	if err != nil {
		return err
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		return err
	}
	broker, err := brokers.Open(ctx, s.broker, s.server.Service)
	if err != nil {
		return err
	}
	defer broker.Close()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Logger: silent})
	if err != nil {
		return err
	}
	from, err := broker.Subscriber(orders, brokers.Reading{Concurrency: 4, Batch: 100, Back: 6 * time.Second, Logger: watermill.NopLogger{}})
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", orders, from, func(msg *message.Message) error { return bill(msg, st) }).AddMiddleware(billing.Middleware)
	to, endSink, err := broker.Sink(ctx)
	if err != nil {
		return err
	}
	defer endSink()
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{Logger: silent})
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Every: time.Second, Logger: silent})
	if err != nil {
		return err
	}
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return errors.Join(router.Run(ctx), ctx.Err()) })
	running.Go(func() error { return relay.Run(ctx) })
	running.Go(func() error { return sweeper.Run(ctx) })
	return running.Wait()
}

// bill writes an invoice, and tells of it.
func bill(msg *message.Message, st *postgres.Store) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	number := msg.Metadata.Get("order_id")
	if _, err := tx.Exec(msg.Context(), `INSERT INTO invoice (number) VALUES ($1::text::bigint)`, number); err != nil {
		return err
	}
	return outbox.Append(msg.Context(), st, outbox.Message{Topic: events, Key: number, Payload: []byte(number)})
}
