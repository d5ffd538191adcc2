package e2e_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// BenchmarkSQLQueue compares the ways to read a table of Postgres. An operation is one message, which inserts
// a row and is acked.
func BenchmarkSQLQueue(b *testing.B) {
	for _, kind := range []string{"queue", "stream"} {
		for _, way := range []string{"watermill-sql", "watermill-sql+oncebox", "own", "own+oncebox", "own+oncebox/batch=100"} {
			b.Run(kind+"/"+way, func(b *testing.B) { measureSQLQueue(b, kind, way) })
		}
	}
}

func measureSQLQueue(b *testing.B, kind, way string) {
	db := pgtest.Migrated(b)
	quoted := func(table string) string { return pgx.Identifier{db.Schema, table}.Sanitize() }
	names := func(prefix string) func(string) string {
		return func(topic string) string { return quoted(prefix + topic) }
	}
	var schema sql.SchemaAdapter = sql.PostgreSQLQueueSchema{SubscribeBatchSize: 1, GenerateMessagesTableName: names("watermill_")}
	var offsets sql.OffsetsAdapter = sql.PostgreSQLQueueOffsetsAdapter{GenerateMessagesTableName: names("watermill_")}
	group := ""
	if kind == "stream" {
		schema = sql.DefaultPostgreSQLSchema{GenerateMessagesTableName: names("watermill_")}
		offsets = sql.DefaultPostgreSQLOffsetsAdapter{GenerateMessagesOffsetsTableName: names("watermill_offsets_")}
		group = "billing"
	}
	publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(db.Pool), sql.PublisherConfig{SchemaAdapter: schema, AutoInitializeSchema: true}, nil)
	require.NoError(b, err)
	for left := b.N; left > 0; left -= 1000 {
		messages := make([]*message.Message, min(left, 1000))
		for i := range messages {
			messages[i] = order(watermill.NewUUID())
		}
		require.NoError(b, publisher.Publish("orders", messages...))
	}
	_, err = db.Pool.Exec(b.Context(), `CREATE TABLE `+quoted("effect")+` (order_id text NOT NULL)`)
	require.NoError(b, err)

	handle := func(msg *message.Message) ([]*message.Message, error) {
		_, err := db.Pool.Exec(msg.Context(), `INSERT INTO `+quoted("effect")+` VALUES ($1)`, msg.Metadata.Get("order_id"))
		return nil, err
	}
	if strings.Contains(way, "oncebox") {
		st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
		require.NoError(b, err)
		billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Logger: log, OuterCodePassesThrough: true})
		require.NoError(b, err)
		handle = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, insert(msg.Context(), db.Schema, msg.Metadata.Get("order_id"))
		})
	}
	var sub message.Subscriber
	if strings.HasPrefix(way, "own") {
		batch := 1
		if strings.HasSuffix(way, "=100") {
			batch = 100
		}
		sub, err = sqlqueue.NewSubscriber(sqlqueue.Config{Pool: db.Pool, Schema: db.Schema, Group: group, Batch: batch})
	} else {
		sub, err = sql.NewSubscriber(sql.BeginnerFromPgx(db.Pool), sql.SubscriberConfig{
			ConsumerGroup: group, SchemaAdapter: schema, OffsetsAdapter: offsets, InitializeSchema: true,
		}, nil)
	}
	require.NoError(b, err)

	b.ResetTimer()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	messages, err := sub.Subscribe(ctx, "orders")
	require.NoError(b, err)
	count := func() (done int) {
		require.NoError(b, db.Pool.QueryRow(b.Context(), `SELECT count(*) FROM `+quoted("effect")).Scan(&done))
		return done
	}
	go func() {
		for msg := range messages {
			if _, err := handle(msg); err != nil {
				msg.Nack()
				continue
			}
			msg.Ack()
		}
	}()
	for deadline := time.Now().Add(patience); count() < b.N; time.Sleep(2 * time.Millisecond) {
		require.True(b, time.Now().Before(deadline))
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
	stop()
	require.NoError(b, sub.Close())
}
