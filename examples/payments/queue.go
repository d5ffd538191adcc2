package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
)

var schema = sql.PostgreSQLQueueSchema{}

// newQueue uses Postgres as the broker, so that the example needs no other server.
func newQueue(pool *pgxpool.Pool) (*sqlqueue.Subscriber, error) {
	return sqlqueue.NewSubscriber(sqlqueue.Config{
		Pool: pool, Lease: lease, PollInterval: 50 * time.Millisecond, Logger: watermill.NopLogger{}, // use your logger
	})
}

func makeQueue(ctx context.Context, pool *pgxpool.Pool, name string) error {
	made, err := schema.SchemaInitializingQueries(sql.SchemaInitializingQueriesParams{Topic: name})
	for _, one := range made {
		if _, err = pool.Exec(ctx, one.Query); err != nil {
			return fmt.Errorf("make queue %s: %w", name, err)
		}
	}
	return err
}

// send puts orders into a queue, each twice, like a producer that retries.
func send(pool *pgxpool.Pool, queue string, orders ...string) error {
	publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(pool), sql.PublisherConfig{SchemaAdapter: schema}, nil)
	if err != nil {
		return err
	}
	for _, order := range orders {
		msg := message.NewMessage(watermill.NewUUID(), fmt.Appendf(nil, `{"cents": %d}`, cents))
		msg.Metadata.Set("order_id", order)
		if err := publisher.Publish(queue, msg, msg); err != nil {
			return fmt.Errorf("send %s: %w", order, err)
		}
	}
	return nil
}

// await waits until all messages of a queue are acked.
func await(ctx context.Context, pool *pgxpool.Pool, queue string) error {
	for {
		var left int
		err := pool.QueryRow(ctx, `SELECT count(*) FROM `+schema.MessagesTable(queue)+` WHERE NOT acked`).Scan(&left)
		if err != nil {
			return fmt.Errorf("wait for %s: %w", queue, err)
		}
		if left == 0 {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("gave up: %d messages of %s are not acked: %w", left, queue, context.Cause(ctx))
		}
	}
}
