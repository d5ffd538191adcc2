package databases_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// order is what the messages hold.
type order struct {
	ID    string `json:"order_id"`
	Cents int64  `json:"cents"`
}

// bill writes the invoice of an order, in the transaction that ctx has.
type bill func(ctx context.Context, o order) error

// shop has the database of one test.
type shop struct {
	pool   *pgxpool.Pool
	schema string // of oncebox
	dsn    string
	// warnings is the logger of billsOnce, or nil.
	warnings *slog.Logger
}

// open makes the tables of oncebox, and the one that every library writes to.
func open(t *testing.T) *shop {
	t.Helper()
	db := pgtest.Migrated(t)
	dsn, err := url.Parse(db.DSN)
	require.NoError(t, err)
	query := dsn.Query()
	query.Set("search_path", "public")
	dsn.RawQuery = query.Encode()
	pool, err := pgxpool.New(t.Context(), dsn.String())
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	_, err = pool.Exec(t.Context(), `CREATE TABLE invoices (order_id text PRIMARY KEY, cents bigint NOT NULL)`)
	require.NoError(t, err)
	return &shop{pool: pool, schema: db.Schema, dsn: dsn.String()}
}

// sql opens the database through a driver of database/sql.
func (s *shop) sql(t *testing.T, driver string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, s.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func (s *shop) onSQL(t *testing.T, db *sql.DB) *postgres.SQLStore {
	t.Helper()
	st, err := postgres.NewSQL(db, postgres.Config{Schema: s.schema})
	require.NoError(t, err)
	return st
}

func (s *shop) invoices(t *testing.T) (count int) {
	t.Helper()
	require.NoError(t, s.pool.QueryRow(t.Context(), `SELECT count(*) FROM invoices`).Scan(&count))
	return count
}

// billsOnce delivers orders to the handler as a broker does: again after success, and again after a failure.
func (s *shop) billsOnce(t *testing.T, st store.Inbox, bill bill) {
	t.Helper()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id"), NackDelay: -1, Logger: s.warnings})
	require.NoError(t, err)
	var runs atomic.Int32
	var failure error
	handler := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		runs.Add(1)
		var o order
		if err := json.Unmarshal(msg.Payload, &o); err != nil {
			return nil, err
		}
		return nil, errors.Join(bill(msg.Context(), o), failure)
	})
	deliver := func(payload string) error {
		_, err := handler(message.NewMessage("", message.Payload(payload)))
		return err
	}

	const first, second = `{"order_id": "o1", "cents": 100}`, `{"order_id": "o2", "cents": 200}`
	require.NoError(t, deliver(first))
	require.Equal(t, 1, s.invoices(t), "an order is billed")
	require.NoError(t, deliver(first))
	require.EqualValues(t, 1, runs.Load(), "a duplicate does not run the handler")

	failure = errors.New("the printer is on fire")
	require.ErrorIs(t, deliver(second), failure)
	require.Equal(t, 1, s.invoices(t), "what a failing handler has written is rolled back")
	failure = nil
	require.NoError(t, deliver(second))
	require.Equal(t, 2, s.invoices(t), "its message is handled when it comes again")
	require.EqualValues(t, 3, runs.Load())
}

// inClaim runs fn in the transaction of a claim, and returns its error.
func inClaim(t *testing.T, st store.Inbox, fn func(ctx context.Context) error) error {
	t.Helper()
	jobs, err := consumer.New(st, consumer.Config{Name: "jobs", Key: consumer.NoMessages()})
	require.NoError(t, err)
	_, err = jobs.Do(t.Context(), dedup.Key{Scope: dedup.Global, ID: t.Name()}, fn)
	return err
}
