//go:build !norabbitmq

package e2e_test

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// BenchmarkAMQP is the way of a message from a queue into a row of 300 bytes, with one handler at work:
// without protection, by Watermill's adapter and by the subscriber, and with a claim, singly and in batches.
func BenchmarkAMQP(b *testing.B) {
	db := pgtest.Migrated(b)
	effect := pgx.Identifier{db.Schema, "effect"}.Sanitize()
	_, err := db.Pool.Exec(b.Context(), `CREATE TABLE `+effect+` (order_id text PRIMARY KEY, payload text NOT NULL)`)
	require.NoError(b, err)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(b, err)
	write := func(tx pgx.Tx, msg *message.Message) error {
		_, err := tx.Exec(msg.Context(), `INSERT INTO `+effect+` (order_id, payload) VALUES ($1, $2)`, msg.Metadata.Get("order_id"), string(msg.Payload))
		return err
	}
	unprotected := func(msg *message.Message) error {
		return pgx.BeginFunc(msg.Context(), db.Pool, func(tx pgx.Tx) error { return write(tx, msg) })
	}
	protected := func(msg *message.Message) error {
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		return write(tx, msg)
	}
	for _, way := range []struct {
		name    string
		batch   int // 0: Watermill's adapter
		protect bool
	}{
		{"adapter, unprotected", 0, false}, {"unprotected", 1, false}, {"singly", 1, true}, {"in batches of 100", 100, true},
	} {
		b.Run(way.name, func(b *testing.B) {
			queue := fillForSpeed(b)
			var subscriber message.Subscriber
			var err error
			if way.batch == 0 {
				config := wmamqp.NewDurableQueueConfig(rabbitURL())
				config.Consume.Qos.PrefetchCount = 100
				subscriber, err = wmamqp.NewSubscriber(config, watermill.NopLogger{})
			} else {
				subscriber, err = amqp.NewSubscriber(amqp.Config{URL: rabbitURL(), Queue: queue, Batch: way.batch})
			}
			require.NoError(b, err)
			router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
			require.NoError(b, err)
			var handled atomic.Int64
			all := make(chan struct{})
			handle := unprotected
			if way.protect {
				handle = protected
			}
			handler := router.AddConsumerHandler("billing", queue, subscriber, func(msg *message.Message) error {
				err := handle(msg)
				if err == nil && handled.Add(1) == int64(b.N) {
					close(all)
				}
				return err
			})
			if way.protect {
				billing, err := consumer.New(st, consumer.Config{Name: queue, Key: consumer.Metadata("order_id"), Logger: log})
				require.NoError(b, err)
				handler.AddMiddleware(billing.Middleware)
			}
			b.ResetTimer()
			ended := make(chan error, 1)
			go func() { ended <- router.Run(context.WithoutCancel(b.Context())) }()
			<-all
			require.NoError(b, router.Close()) // after the last COMMIT
			require.NoError(b, <-ended)
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
			emptied, err := db.Pool.Exec(b.Context(), `DELETE FROM `+effect)
			require.NoError(b, err)
			require.Equal(b, int64(b.N), emptied.RowsAffected())
		})
	}
}

// fillForSpeed makes a queue with b.N orders.
func fillForSpeed(b *testing.B) (queue string) {
	b.Helper()
	conn, err := amqp091.Dial(rabbitURL())
	require.NoError(b, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	b.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	require.NoError(b, err)
	require.NoError(b, channel.Confirm(false))
	queue = "speed-" + uuid.NewString()
	_, err = channel.QueueDeclare(queue, true, false, false, false, nil)
	require.NoError(b, err)
	b.Cleanup(func() { _, _ = channel.QueueDelete(queue, false, false, false) })
	var last *amqp091.DeferredConfirmation
	for range b.N {
		last, err = channel.PublishWithDeferredConfirm("", queue, true, false, amqp091.Publishing{
			DeliveryMode: amqp091.Persistent, Headers: amqp091.Table{"order_id": uuid.NewString()}, Body: bytes.Repeat([]byte("x"), 300),
		})
		require.NoError(b, err)
	}
	require.True(b, last.Wait())
	return queue
}
