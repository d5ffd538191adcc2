package handlers_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is how long a few orders may take.
const patience = time.Minute

// tables are a stream of watermill-sql, which keeps its order as a partition does, and the effects.
const tables = `
CREATE TABLE watermill_orders (
  "offset" bigserial, uuid varchar(36) NOT NULL, created_at timestamp NOT NULL DEFAULT current_timestamp,
  payload json, metadata json, transaction_id xid8 NOT NULL, PRIMARY KEY (transaction_id, "offset"));
CREATE TABLE invoice (order_id text, note text, written xid8 DEFAULT pg_current_xact_id())`

// bed is a shop with a database of its own, since what is in a catalog decides about batches.
type bed struct {
	t    *testing.T
	name string // of the database; roles begin with it
	dsn  string
	own  *pgxpool.Pool // of the test and the subscriber

	mu     sync.Mutex
	events map[string]int
	log    bytes.Buffer // of the consumers
}

func newBed(t *testing.T, statements ...string) *bed {
	t.Helper()
	t.Parallel()
	b := &bed{t: t, dsn: pgtest.Installed(t), events: map[string]int{}}
	b.own = b.pool()
	b.name = b.own.Config().ConnConfig.Database
	b.exec(tables)
	b.exec(statements...)
	return b
}

// tenantRole makes the role {db}_acme, which may bill and has no rights on the store.
func (b *bed) tenantRole() {
	b.exec(`CREATE ROLE {db}_acme`, `GRANT INSERT ON invoice TO {db}_acme`)
	b.t.Cleanup(func() {
		_, err := b.own.Exec(context.Background(), `DROP OWNED BY `+b.name+`_acme; DROP ROLE `+b.name+`_acme`)
		require.NoError(b.t, err)
	})
}

func (b *bed) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.Write(line)
}

// whyOneByOne returns the log lines that say why there are no batches.
func (b *bed) whyOneByOne() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(strings.Split(b.log.String(), "\n"), func(line string) bool { return !strings.Contains(line, "one by one") })
}

// shared reports whether any two invoices were written in one transaction.
func (b *bed) shared() bool {
	return b.list(`SELECT count(DISTINCT written) < count(*) FROM invoice`) == "true"
}

// singlyAndBatched runs a test with Batch 1 and with Batch 100.
func singlyAndBatched(t *testing.T, test func(t *testing.T, batch int)) {
	t.Parallel()
	for _, batch := range []int{1, 100} {
		t.Run(fmt.Sprint("Batch=", batch), func(t *testing.T) { test(t, batch) })
	}
}

func (b *bed) pool(changes ...func(*pgxpool.Config)) *pgxpool.Pool {
	config, err := pgxpool.ParseConfig(b.dsn)
	require.NoError(b.t, err)
	config.MaxConns = 4
	for _, change := range changes {
		change(config)
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	require.NoError(b.t, err)
	b.t.Cleanup(pool.Close)
	return pool
}

func (b *bed) store(changes ...func(*pgxpool.Config)) *postgres.Store {
	st, err := postgres.New(b.pool(changes...), postgres.Config{})
	require.NoError(b.t, err)
	return st
}

func (b *bed) sqlStore() (*postgres.SQLStore, *sql.DB) {
	db, err := sql.Open("pgx", b.dsn)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = db.Close() })
	st, err := postgres.NewSQL(db, postgres.Config{})
	require.NoError(b.t, err)
	return st, db
}

// exec runs statements, in which {db} is the name of the database.
func (b *bed) exec(statements ...string) {
	b.t.Helper()
	for _, one := range statements {
		_, err := b.own.Exec(b.t.Context(), strings.ReplaceAll(one, "{db}", b.name))
		require.NoError(b.t, err, one)
	}
}

// list returns the only column of a query's rows, sorted and joined.
func (b *bed) list(query string) (all string) {
	b.t.Helper()
	query = `SELECT coalesce(string_agg(one::text, ' ' ORDER BY one), '') FROM (` + query + `) AS rows (one)`
	require.NoError(b.t, b.own.QueryRow(b.t.Context(), query).Scan(&all), query)
	return all
}

func (b *bed) invoices() string { return b.list(`SELECT order_id FROM invoice`) }
func (b *bed) notes() string {
	return b.list(`SELECT order_id || '=' || coalesce(note, '') FROM invoice`)
}
func (b *bed) dead() string { return b.list(`SELECT message_id FROM oncebox.dead_letter`) }

// publish stores orders. "o1" is an order ID, and "o1:red" has the metadata "tag" too.
func (b *bed) publish(orders ...string) {
	b.t.Helper()
	_, err := b.own.Exec(b.t.Context(), `
INSERT INTO watermill_orders (uuid, payload, metadata, transaction_id)
SELECT split_part(one, ':', 1), to_json(one), json_build_object('order_id', split_part(one, ':', 1), 'tag', split_part(one, ':', 2)), pg_current_xact_id()
FROM unnest($1::text[]) AS one`, orders)
	require.NoError(b.t, err)
}

func id(msg *message.Message) string  { return msg.Metadata.Get("order_id") }
func tag(msg *message.Message) string { return msg.Metadata.Get("tag") }

func (b *bed) config(name string) consumer.Config {
	return consumer.Config{
		Name: name, Key: consumer.Metadata("order_id"), MaxAttempts: 3, NackDelay: 10 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(b, nil)),
		OnEvent: func(_ context.Context, e consumer.Event) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.events[strings.TrimSuffix(string(e.Kind)+"/"+string(e.Class), "/")]++
		},
	}
}

func (b *bed) consumer(st store.Inbox, name string, changes ...func(*consumer.Config)) *consumer.Consumer {
	config := b.config(name)
	for _, change := range changes {
		change(&config)
	}
	c, err := consumer.New(st, config)
	require.NoError(b.t, err)
	return c
}

// String says what the consumers have reported.
func (b *bed) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return fmt.Sprintf("events %v, log: %.2000s", b.events, b.log.String())
}

// consume handles the published orders with a consumer of st. The first comes alone, the others in a batch.
func (b *bed) consume(st store.Inbox, batch int, handle func(ctx context.Context, msg *message.Message) error, changes ...func(*consumer.Config)) {
	b.t.Helper()
	c := b.consumer(st, "billing", changes...)
	b.route(batch, func(router *message.Router, sub message.Subscriber) {
		router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
			return handle(msg.Context(), msg)
		}).AddMiddleware(c.Middleware)
	})
}

// route runs a router until all orders are acked.
func (b *bed) route(batch int, add func(router *message.Router, sub message.Subscriber)) {
	b.t.Helper()
	sub, err := sqlqueue.NewSubscriber(sqlqueue.Config{
		Pool: b.own, Group: "billing", Batch: batch, NackDelay: 10 * time.Millisecond, PollInterval: 50 * time.Millisecond,
		CloseTimeout: patience, Logger: watermill.NopLogger{},
	})
	require.NoError(b.t, err)
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: patience}, watermill.NopLogger{})
	require.NoError(b.t, err)
	add(router, sub)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(context.Background()) }()
	<-router.Running()
	assert.Eventually(b.t, func() (drained bool) {
		_ = b.own.QueryRow(b.t.Context(), // the table of offsets may not be there yet
			`SELECT offset_acked = (SELECT max("offset") FROM watermill_orders) FROM watermill_offsets_orders`).Scan(&drained)
		return drained
	}, patience, 20*time.Millisecond, "a message stalls: %v", b)
	require.NoError(b.t, errors.Join(router.Close(), <-ended))
}

func txOf(ctx context.Context) pgx.Tx {
	tx, _ := postgres.TxFrom(ctx) // without one, its calls fail
	return tx
}

// run executes a statement in the handler's transaction.
func run(ctx context.Context, statement string, args ...any) error {
	_, err := txOf(ctx).Exec(ctx, statement, args...)
	return err
}

const bill = `INSERT INTO invoice (order_id) VALUES ($1)`
