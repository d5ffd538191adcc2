package e2e_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// watermillSQL reads the broker's topics as a service does that knows only watermill-sql.
var watermillSQL = release{subscriber: func(string) (message.Subscriber, error) {
	pool, err := pgxpool.New(context.Background(), os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return nil, err
	}
	in := tablesIn("public")
	return in.theirs(pool, true)
}}

// quietPostgres is a server for the tables alone. Watermill's subscriber of streams reads no further than the oldest
// transaction of its server that writes, and other tests have long ones.
func quietPostgres(t *testing.T) (dsn string) {
	t.Helper()
	server, err := embedpg.Start(t.Context(), embedpg.Config{Own: true})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	return server.DSN
}

func TestChangeOver_FromWatermillSQL(t *testing.T) {
	changeOver(t, brokers.SQL, watermillSQL, ownRelease(brokers.SQL))
}

func TestChangeOver_BackToWatermillSQL(t *testing.T) {
	changeOver(t, brokers.SQL, ownRelease(brokers.SQL), watermillSQL)
}

// tablesIn is the schema in which watermill-sql has its tables.
type tablesIn string

func (in tablesIn) named(prefix string) func(string) string {
	return func(topic string) string { return pgx.Identifier{string(in), prefix + topic}.Sanitize() }
}

func (in tablesIn) adapters(stream bool) (sql.SchemaAdapter, sql.OffsetsAdapter) {
	if stream {
		return sql.DefaultPostgreSQLSchema{SubscribeBatchSize: 1, GenerateMessagesTableName: in.named("watermill_"), GeneratePayloadType: func(string) string { return "BYTEA" }},
			sql.DefaultPostgreSQLOffsetsAdapter{GenerateMessagesOffsetsTableName: in.named("watermill_offsets_")}
	}
	return sql.PostgreSQLQueueSchema{SubscribeBatchSize: 1, GenerateMessagesTableName: in.named("watermill_")},
		sql.PostgreSQLQueueOffsetsAdapter{GenerateMessagesTableName: in.named("watermill_")}
}

func (in tablesIn) theirs(pool *pgxpool.Pool, stream bool) (message.Subscriber, error) {
	config := sql.SubscriberConfig{PollInterval: 10 * time.Millisecond, RetryInterval: 10 * time.Millisecond, ResendInterval: 10 * time.Millisecond, InitializeSchema: true}
	config.SchemaAdapter, config.OffsetsAdapter = in.adapters(stream)
	if stream {
		config.ConsumerGroup = brokers.Group
	}
	return sql.NewSubscriber(sql.BeginnerFromPgx(pool), config, watermill.NewSlogLogger(log))
}

func (in tablesIn) ours(pool *pgxpool.Pool, stream bool) (message.Subscriber, error) {
	config := sqlqueue.Config{Pool: pool, Schema: string(in), PollInterval: 10 * time.Millisecond, Logger: watermill.NewSlogLogger(log)}
	if stream {
		config.Group = brokers.Group
	}
	return sqlqueue.NewSubscriber(config)
}

// One program after another reads the tables. There are no claims here that could hide a repetition.
func TestSQLQueue_TakesTurnsWithWatermillSQL(t *testing.T) {
	t.Parallel()
	for name, stream := range map[string]bool{"queue": false, "stream": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pool, err := pgxpool.New(t.Context(), quietPostgres(t))
			require.NoError(t, err)
			t.Cleanup(pool.Close)
			in := tablesIn("public")
			schema, _ := in.adapters(stream)
			publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(pool), sql.PublisherConfig{SchemaAdapter: schema, AutoInitializeSchema: true}, nil)
			require.NoError(t, err)
			for i := range 40 {
				sent := message.NewMessage(fmt.Sprint("order-", i), []byte(`{"cents": 1250}`))
				sent.Metadata.Set("order_id", fmt.Sprint(i))
				require.NoError(t, publisher.Publish("orders", sent))
			}
			var came []string
			for turn := range 4 {
				open := in.theirs
				if turn%2 == 1 {
					open = in.ours
				}
				sub, err := open(pool, stream)
				require.NoError(t, err)
				messages, err := sub.Subscribe(t.Context(), "orders")
				require.NoError(t, err)
				for range 10 {
					msg := next(t, messages)
					came = append(came, msg.UUID)
					require.JSONEq(t, `{"cents": 1250}`, string(msg.Payload))
					require.Equal(t, message.Metadata{"order_id": fmt.Sprint(len(came) - 1)}, msg.Metadata)
					msg.Ack()
				}
				if turn%2 == 0 { // it forgets an ack when it is closed before it has stored it
					last := next(t, messages)
					require.Equal(t, fmt.Sprint("order-", len(came)), last.UUID)
				}
				require.NoError(t, sub.Close())
			}
			require.Equal(t, numbered(40), came)
		})
	}
}

// While both read a queue, a message may be with both: the claim tells the second one.
func TestSQLQueue_BesideWatermillSQL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	in := tablesIn(b.db.Schema)
	schema, _ := in.adapters(false)
	publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(b.db.Pool), sql.PublisherConfig{SchemaAdapter: schema, AutoInitializeSchema: true}, nil)
	require.NoError(t, err)
	orders := numbered(300)
	for _, id := range orders {
		require.NoError(t, publisher.Publish("orders", order(id)))
	}
	billing := b.consumer(b.db.Pool, nil)
	for _, open := range []func(*pgxpool.Pool, bool) (message.Subscriber, error){in.theirs, in.ours, in.ours} {
		sub, err := open(b.db.Pool, false)
		require.NoError(t, err)
		router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
		require.NoError(t, err)
		router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
			_, err := b.write(msg)
			return err
		}).AddMiddleware(billing.Middleware)
		ended := make(chan error, 1)
		go func() { ended <- router.Run(context.WithoutCancel(t.Context())) }()
		t.Cleanup(func() {
			require.NoError(t, router.Close())
			require.NoError(t, <-ended)
		})
	}
	require.Eventually(t, func() bool {
		return b.db.Counts(t, `SELECT 'open', count(*)::int FROM %s WHERE NOT acked`, "watermill_orders")["open"] == 0
	}, patience, 10*time.Millisecond)
	b.onceEach(orders...)
	require.Empty(t, b.letters())
}
