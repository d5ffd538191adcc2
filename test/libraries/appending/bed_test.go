package appending_test

import (
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	patience = 2 * time.Minute
	// atOnce is how many cases of a driver run at a time. Each holds at most two connections, and a job mostly waits.
	atOnce      = 8
	connections = 2*atOnce + 4
)

var quiet = slog.New(slog.DiscardHandler)

// backend is a store of either driver.
type backend interface {
	oncebox.Store
	store.Batches
	Wake()
}

// bed is a database with a running service, whose relay publishes to the bed.
type bed struct {
	broker.Connection // nothing subscribes

	db     *pgtest.DB
	scoped func() context.Context // of the service
	open   func() (backend, error)
	shared backend // of all cases that need none of their own
	// begin begins a transaction of the user's own; from returns the one that ctx carries.
	begin func(ctx context.Context, st backend, level sql.IsolationLevel) (*tx, error)
	from  func(ctx context.Context, st backend) (*tx, error)

	readers sync.Mutex // see readsAlone

	mu        sync.Mutex // guards published
	published map[string][]store.Message
}

// tx is a transaction of any kind and driver.
type tx struct {
	ctx   context.Context //nolint:containedctx // it carries the transaction
	to    store.Appender  // what this kind of transaction appends to
	bound store.Appender  // st.Tx(tx)
	exec  func(statement string) error
	// savepoint runs inside in a savepoint of the driver's usual form, and rolls back to it.
	savepoint func(inside func(bound store.Appender)) error
	publish   func(topic string, value any, edits ...func(*outbox.Message)) error // by the service
	cancel    func(which outbox.Delayed) (int, error)                             // likewise

	// These are for the kinds that begin the transaction themselves.
	end  func(commit bool) error
	with func(ctx context.Context) context.Context
}

var drivers = map[string]func(t *testing.T, b *bed){
	"pgx":               onPgx,
	"database-sql, pgx": func(t *testing.T, b *bed) { onSQL(t, b, "pgx") },
	"database-sql, pq":  func(t *testing.T, b *bed) { onSQL(t, b, "postgres") },
}

func newBed(t *testing.T, driver func(*testing.T, *bed)) *bed {
	t.Helper()
	b := &bed{db: pgtest.Migrated(t), published: make(map[string][]store.Message)}
	_, err := b.db.Pool.Exec(t.Context(), `CREATE TABLE public.account (name text PRIMARY KEY)`)
	require.NoError(t, err)
	driver(t, b)
	b.shared, err = b.open()
	require.NoError(t, err)
	return b
}

func (b *bed) config() postgres.Config { return postgres.Config{Schema: b.db.Schema, Logger: quiet} }

func onPgx(t *testing.T, b *bed) {
	pool := b.db.PoolFor("program", func(c *pgxpool.Config) { c.MaxConns = connections })
	b.open = func() (backend, error) { return postgres.New(pool, b.config()) }
	levels := map[sql.IsolationLevel]pgx.TxIsoLevel{sql.LevelRepeatableRead: pgx.RepeatableRead, sql.LevelSerializable: pgx.Serializable}
	begin := func(ctx context.Context, level sql.IsolationLevel) (pgx.Tx, error) {
		return pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: levels[level]})
	}
	serve(t, b, oncebox.Pool(pool, b.config()), begin, postgres.TxFrom, func(ctx context.Context, st backend, inner pgx.Tx) *tx {
		on, _ := st.(*postgres.Store)
		return &tx{
			bound: on.Tx(inner),
			exec:  func(statement string) error { _, err := inner.Exec(ctx, statement); return err },
			savepoint: func(inside func(store.Appender)) error {
				nested, err := inner.Begin(ctx)
				if err != nil {
					return err
				}
				inside(on.Tx(nested))
				return nested.Rollback(ctx)
			},
			end: func(commit bool) error {
				if commit {
					return inner.Commit(ctx)
				}
				return inner.Rollback(ctx)
			},
			with: func(ctx context.Context) context.Context { return postgres.WithTx(ctx, inner) },
		}
	})
}

func onSQL(t *testing.T, b *bed, driver string) {
	pool, err := sql.Open(driver, b.db.DSN)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	pool.SetMaxOpenConns(connections)
	pool.SetMaxIdleConns(connections)
	b.open = func() (backend, error) { return postgres.NewSQL(pool, b.config()) }
	begin := func(ctx context.Context, level sql.IsolationLevel) (*sql.Tx, error) {
		return pool.BeginTx(ctx, &sql.TxOptions{Isolation: level})
	}
	serve(t, b, oncebox.SQL(pool, b.config()), begin, postgres.SQLTxFrom, func(ctx context.Context, st backend, inner *sql.Tx) *tx {
		on, _ := st.(*postgres.SQLStore)
		exec := func(statement string) error { _, err := inner.ExecContext(ctx, statement); return err }
		return &tx{
			bound: on.Tx(inner), exec: exec,
			savepoint: func(inside func(store.Appender)) error {
				if err := exec(`SAVEPOINT nested`); err != nil {
					return err
				}
				inside(on.Tx(inner))
				return exec(`ROLLBACK TO nested`)
			},
			end: func(commit bool) error {
				if commit {
					return inner.Commit()
				}
				return inner.Rollback()
			},
			with: func(ctx context.Context) context.Context { return postgres.WithSQLTx(ctx, inner) },
		}
	})
}

// serve runs a service until the test ends, and completes the bed.
func serve[Tx any](t *testing.T, b *bed, db oncebox.Database[Tx], begin func(context.Context, sql.IsolationLevel) (Tx, error),
	from func(context.Context) (Tx, error), wrap func(context.Context, backend, Tx) *tx,
) {
	s := oncebox.New(db, oncebox.Config{Broker: b, NoSignals: true, NoSweeper: true, Logger: quiet, Relay: outbox.RelayConfig{PollMax: 50 * time.Millisecond}})
	b.begin = func(ctx context.Context, st backend, level sql.IsolationLevel) (*tx, error) {
		inner, err := begin(ctx, level)
		if err != nil {
			return nil, err
		}
		own := wrap(ctx, st, inner)
		own.ctx, own.to = ctx, own.bound
		own.publish = func(topic string, value any, edits ...func(*outbox.Message)) error {
			return s.PublishTx(ctx, inner, topic, value, edits...)
		}
		own.cancel = func(which outbox.Delayed) (int, error) { return s.CancelTx(ctx, inner, which) }
		return own, nil
	}
	b.from = func(ctx context.Context, st backend) (*tx, error) {
		inner, err := from(ctx)
		if err != nil {
			return nil, err
		}
		carried := wrap(ctx, st, inner)
		carried.ctx, carried.to = ctx, st
		carried.publish = func(topic string, value any, edits ...func(*outbox.Message)) error {
			return oncebox.Publish(ctx, topic, value, edits...)
		}
		carried.cancel = func(which outbox.Delayed) (int, error) { return oncebox.Cancel(ctx, which) }
		return carried, nil
	}
	started, ended := make(chan context.Context, 1), make(chan error, 1)
	s.Go(func(ctx context.Context) error { started <- ctx; <-ctx.Done(); return nil })
	go func() { ended <- s.Run(t.Context()) }()
	select {
	case ctx := <-started:
		b.scoped = func() context.Context { return ctx }
		t.Cleanup(func() { require.NoError(t, <-ended) })
	case err := <-ended:
		t.Fatalf("the service has ended: %v", err)
	}
}

func (b *bed) Connect(context.Context, broker.Service) (broker.Connection, error) { return b, nil }
func (b *bed) Sink(context.Context) (outbox.Sink, error)                          { return b, nil }
func (b *bed) Close() error                                                       { return nil }

// Publish keeps each message with the others of its case, which has named it in its key or else in its topic.
func (b *bed) Publish(_ context.Context, page outbox.Page) []error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, one := range page.Messages {
		of := one.Key
		if of == "" {
			of = one.Topic
		}
		b.published[of] = append(b.published[of], one.Message)
	}
	return make([]error, len(page.Messages))
}

func (b *bed) publishedFor(name string) []store.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.published[name])
}
