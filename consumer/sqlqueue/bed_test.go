package sqlqueue_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/memory"
)

// patience is how long it may take before something must be wrong.
const patience = time.Minute

// The tables, as watermill-sql v4 makes them.
const (
	queueTable = `(
  "offset" SERIAL PRIMARY KEY,
  "uuid" VARCHAR(36) NOT NULL,
  "payload" JSON DEFAULT NULL,
  "metadata" JSON DEFAULT NULL,
  "acked" BOOLEAN NOT NULL DEFAULT FALSE,
  "created_at" TIMESTAMP WITH TIME ZONE NOT NULL DEFAULT CURRENT_TIMESTAMP
)`
	streamTable = `(
  "offset" BIGSERIAL,
  "uuid" VARCHAR(36) NOT NULL,
  "created_at" TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
  "payload" JSON DEFAULT NULL,
  "metadata" JSON DEFAULT NULL,
  "transaction_id" xid8 NOT NULL,
  PRIMARY KEY ("transaction_id", "offset")
)`
)

// bed is a database with a topic, and a store of claims and effects.
type bed struct {
	t      *testing.T
	db     *pgtest.DB
	stream bool
	memory *memory.Store

	mu     sync.Mutex // guards events
	events map[consumer.EventKind]int
}

// both runs a test with a queue and with a stream.
func both(t *testing.T, test func(*bed)) {
	t.Helper()
	t.Parallel()
	for name, stream := range map[string]bool{"queue": false, "stream": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, stream)
			b.make("orders")
			test(b)
		})
	}
}

func setup(t *testing.T, stream bool) *bed {
	t.Helper()
	open := pgtest.Open
	if stream { // the open transactions of other tests would keep its position behind
		open = pgtest.Alone
	}
	return &bed{t: t, db: open(t), stream: stream, memory: memory.New(), events: make(map[consumer.EventKind]int)}
}

func (b *bed) in(table string) string { return pgx.Identifier{b.db.Schema, table}.Sanitize() }

func (b *bed) exec(sql string, args ...any) {
	b.t.Helper()
	_, err := b.db.Pool.Exec(b.t.Context(), sql, args...)
	require.NoError(b.t, err)
}

func (b *bed) make(topic string) {
	b.t.Helper()
	table := queueTable
	if b.stream {
		table = streamTable
	}
	b.exec(`CREATE TABLE ` + b.in("watermill_"+topic) + table)
}

// publish stores count messages, each with its number.
func (b *bed) publish(from, count int) {
	b.t.Helper()
	column, value := "", ""
	if b.stream {
		column, value = ", transaction_id", ", pg_current_xact_id()"
	}
	b.exec(`INSERT INTO `+b.in("watermill_orders")+` (uuid, payload, metadata`+column+`)
SELECT 'order-' || id, '{"cents": 1250}', json_build_object('order_id', 'order-' || id)`+value+`
FROM generate_series($1::int, $2) AS id`, from, from+count-1)
}

func (b *bed) config(changes ...func(*sqlqueue.Config)) sqlqueue.Config {
	config := sqlqueue.Config{
		Pool: b.db.Pool, Schema: b.db.Schema, Batch: 100, Lease: time.Second, PollInterval: 10 * time.Millisecond, NackDelay: time.Millisecond,
		Logger: watermill.NewSlogLogger(slog.New(slog.DiscardHandler)),
	}
	if b.stream {
		config.Group = "billing"
	}
	for _, change := range changes {
		change(&config)
	}
	return config
}

func (b *bed) subscriber(changes ...func(*sqlqueue.Config)) *sqlqueue.Subscriber {
	b.t.Helper()
	sub, err := sqlqueue.NewSubscriber(b.config(changes...))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = sub.Close() })
	return sub
}

func (b *bed) billing(changes ...func(*consumer.Config)) *consumer.Consumer {
	b.t.Helper()
	config := consumer.Config{
		Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		OnEvent: func(_ context.Context, event consumer.Event) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.events[event.Kind]++
		},
	}
	for _, change := range changes {
		change(&config)
	}
	config.OuterCodePassesThrough = true // the tests call the handler without a router
	billing, err := consumer.New(b.memory, config)
	require.NoError(b.t, err)
	return billing
}

func (b *bed) count(kind consumer.EventKind) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.events[kind]
}

// note writes the effect of a message.
func note(msg *message.Message) ([]*message.Message, error) {
	tx, err := memory.TxFrom(msg.Context())
	if err != nil {
		return nil, err
	}
	return nil, tx.Append("effects", msg.UUID+" ")
}

// noted are the messages that took effect, in their order.
func (b *bed) noted() []string {
	value, _ := b.memory.Value("effects")
	return strings.Fields(value)
}

// route has messages handled until stop is called.
func (b *bed) route(sub message.Subscriber, handle message.HandlerFunc) (stop func()) {
	b.t.Helper()
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: patience}, watermill.NopLogger{})
	require.NoError(b.t, err)
	router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
		_, err := handle(msg)
		return err
	})
	ended := make(chan error, 1)
	go func() { ended <- router.Run(context.WithoutCancel(b.t.Context())) }()
	<-router.Running()
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			require.NoError(b.t, router.Close())
			require.NoError(b.t, <-ended)
		}
	}
	b.t.Cleanup(stop)
	return stop
}

// open counts the messages that are not done.
func (b *bed) open() (open int) {
	b.t.Helper()
	left := `SELECT count(*) FROM ` + b.in("watermill_orders") + ` WHERE NOT acked`
	if b.stream {
		left = `SELECT count(*) FROM ` + b.in("watermill_orders") + ` LEFT JOIN ` + b.in("watermill_offsets_orders") + ` ON consumer_group = 'billing'
WHERE (transaction_id, "offset") > (coalesce(last_processed_transaction_id, '0'), coalesce(offset_acked, 0))`
	}
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), left).Scan(&open))
	return open
}

func (b *bed) settled() {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return b.open() == 0 }, patience, 10*time.Millisecond)
}

// numbered are the UUIDs of the first count messages.
func numbered(count int) (ids []string) {
	for i := range count {
		ids = append(ids, fmt.Sprint("order-", i))
	}
	return ids
}

// looks counts what a subscriber asks its database.
type looks struct {
	atomic.Int64
	forFirst atomic.Int64 // those for the first open message of a queue
}

// TraceQueryStart implements pgx.QueryTracer.
func (l *looks) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (l *looks) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TraceBatchStart implements pgx.BatchTracer.
func (l *looks) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

// TraceBatchQuery implements pgx.BatchTracer.
func (l *looks) TraceBatchQuery(_ context.Context, _ *pgx.Conn, query pgx.TraceBatchQueryData) {
	if strings.Contains(query.SQL, `WHERE NOT acked ORDER BY "offset" LIMIT 1`) {
		l.forFirst.Add(1)
	}
}

// TraceBatchEnd implements pgx.BatchTracer.
func (l *looks) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) { l.Add(1) }

// counting makes a subscriber use a pool of its own.
func (b *bed) counting(done *looks) func(*sqlqueue.Config) {
	return func(config *sqlqueue.Config) {
		own := b.db.Pool.Config()
		own.ConnConfig.Tracer = done
		pool, err := pgxpool.NewWithConfig(b.t.Context(), own)
		require.NoError(b.t, err)
		b.t.Cleanup(pool.Close)
		config.Pool = pool
	}
}

// wait waits until it has looked twice more: the second one began after the call.
func (l *looks) wait(t *testing.T) {
	t.Helper()
	before := l.Load()
	require.Eventually(t, func() bool { return l.Load() >= before+2 }, patience, time.Millisecond)
}
