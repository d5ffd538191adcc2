package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// The README's handler writes a row and publishes an event. An order counts once the broker has that event.

type invoiced struct {
	ID string `json:"order_id" once:"order"`
}

// Kind names a job of River.
func (order) Kind() string    { return "order" }
func (invoiced) Kind() string { return "invoiced" }

// relaying says what a service does with its events.
type relaying struct {
	batch, lanes int
	// never leaves them in the outbox, to show the relay's share.
	never bool
}

// readme returns the README's service, which calls handled in each handler.
func (t *turn) readme(on broker.Broker, events string, how relaying, handled func(order)) *oncebox.Service[pgx.Tx] {
	s := oncebox.New(oncebox.Pool(t.pool, postgres.Config{Schema: t.schema}), oncebox.Config{
		Broker: on, NoRelay: how.never, NoSweeper: true, NoMetrics: true, NoSignals: true, Logger: slog.New(slog.DiscardHandler),
		Relay: outbox.RelayConfig{OnEvent: func(_ context.Context, e outbox.Event) {
			for i := 0; e.Kind == outbox.EventPublished && i < e.Count; i++ {
				t.committed()
			}
		}},
	})
	oncebox.Handle(s, "billing", t.topic, func(ctx context.Context, tx pgx.Tx, o order) error {
		if err := insertOrder(ctx, tx, o); err != nil {
			return err
		}
		handled(o)
		return oncebox.Publish(ctx, events, invoiced{o.ID})
	})
	s.Configure(func(c *oncebox.Settings) {
		if c.Group, c.Batch, c.Concurrency = t.group, how.batch, how.lanes; how.never {
			c.OnEvent = t.count
		}
	})
	return s
}

func addEventOnKafka(how relaying) func(*turn, *message.Router) error {
	return func(t *turn, _ *message.Router) error {
		events, err := t.NewTopic(context.Background(), t.workers)
		t.run = t.readme(kafka.Broker{Addresses: strings.Join(t.Brokers, ",")}, events, how, func(order) {}).Run
		return err
	}
}

// addPublishing adds the handler that publishes by itself after its COMMIT, and waits for Kafka. A crash loses or doubles its event.
func addPublishing(t *turn, router *message.Router) error {
	events, err := t.NewTopic(context.Background(), t.workers)
	if err != nil {
		return err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(t.Brokers...), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	sub, err := watermillSubscriber(t)
	if err != nil {
		return err
	}
	router.AddConsumerHandler(t.group, t.topic, sub, func(msg *message.Message) error {
		ctx := msg.Context()
		var o order
		err := json.Unmarshal(msg.Payload, &o)
		if err == nil {
			err = pgx.BeginFunc(ctx, t.pool, func(tx pgx.Tx) error { return insertOrder(ctx, tx, o) })
		}
		if err == nil {
			payload, _ := json.Marshal(invoiced{o.ID}) // a string never fails
			err = producer.ProduceSync(ctx, &kgo.Record{Topic: events, Key: []byte(o.ID), Value: payload}).FirstErr()
		}
		if err == nil {
			t.committed()
		}
		return err
	})
	t.run = func(ctx context.Context) error {
		defer producer.Close()
		return router.Run(ctx)
	}
	return nil
}

// stageWith has a stretch inserted in a transaction, whose COMMIT releases it.
func (t *turn) stageWith(insert func(ctx context.Context, tx pgx.Tx, orders []order) error) {
	t.stage = func(ctx context.Context, first, count int) (func() error, error) {
		orders := make([]order, count)
		for i := range orders {
			if err := json.Unmarshal(payloadOf(fmt.Sprint("order-", first+i)), &orders[i]); err != nil {
				return nil, err
			}
		}
		tx, err := t.pool.Begin(ctx)
		if err == nil {
			if err = insert(ctx, tx, orders); err != nil {
				_ = tx.Rollback(ctx) // the first error says more
			}
		}
		return func() error { return tx.Commit(ctx) }, err
	}
}

func addEventOnPostgres(how relaying) func(*turn, *message.Router) error {
	return func(t *turn, _ *message.Router) error {
		t.topic = "orders"
		s, started := t.readme(sqlqueue.Broker{Create: true}, "invoices", how, func(order) {}), make(chan struct{})
		s.Go(func(ctx context.Context) error {
			close(started)
			<-ctx.Done()
			return nil
		})
		t.run = s.Run
		t.stageWith(func(ctx context.Context, tx pgx.Tx, orders []order) error {
			select {
			case <-started: // it has made the table
			case <-ctx.Done():
			}
			_, err := tx.Exec(ctx, `INSERT INTO watermill_orders (metadata, payload)
				SELECT '{"name":"order"}', convert_to(value::text, 'UTF8') FROM json_array_elements($1)`, orders)
			return err
		})
		return nil
	}
}

// addRiver does the same work in a job, which inserts the event's job and completes itself in one transaction.
func addRiver(t *turn, _ *message.Router) error {
	const workers, cooldown = 500, 2 * time.Millisecond // much faster than its defaults
	quiet, driver := slog.New(slog.DiscardHandler), riverpgxv5.New(t.pool)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: quiet})
	if err == nil {
		_, err = migrator.Migrate(context.Background(), rivermigrate.DirectionUp, nil)
	}
	if err != nil {
		return err
	}
	all := river.NewWorkers()
	river.AddWorker(all, river.WorkFunc(func(ctx context.Context, job *river.Job[order]) error {
		err := pgx.BeginFunc(ctx, t.pool, func(tx pgx.Tx) error {
			err := insertOrder(ctx, tx, job.Args)
			if err == nil {
				_, err = river.ClientFromContext[pgx.Tx](ctx).InsertTx(ctx, tx, invoiced{job.Args.ID}, &river.InsertOpts{Queue: "invoices"})
			}
			if err == nil {
				_, err = river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
			}
			return err
		})
		if err == nil {
			t.committed()
		}
		return err
	}))
	client, err := river.NewClient(driver, &river.Config{
		Logger: quiet, Workers: all, FetchCooldown: cooldown, SkipUnknownJobCheck: true,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: workers}},
	})
	if err != nil {
		return err
	}
	t.run = func(ctx context.Context) error {
		err := client.Start(ctx)
		if err == nil {
			<-client.Stopped()
		}
		return err
	}
	t.stageWith(func(ctx context.Context, tx pgx.Tx, orders []order) error {
		jobs := make([]river.InsertManyParams, len(orders))
		for i := range jobs {
			jobs[i].Args = orders[i]
		}
		_, err := client.InsertManyTx(ctx, tx, jobs)
		if err == nil {
			_, err = tx.Exec(ctx, `ANALYZE river_job`) // or its plans are those of an empty table
		}
		return err
	})
	return nil
}
