package databases_test

import (
	"context"
	"database/sql"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/store/storetest"
)

func effect(db *pgtest.DB) string { return pgx.Identifier{db.Schema, "effect"}.Sanitize() }

// All that a store does works on lib/pq: for messages, batches, calls, sagas, relays, sweepers and people.
func TestPQ_KeepsTheContract(t *testing.T) {
	t.Parallel()
	var pools sync.Map // *pgtest.DB → *sql.DB
	stock := pgtest.NewStock(t, func(t testing.TB, db *pgtest.DB) {
		_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+effect(db)+` (value text NOT NULL UNIQUE DEFERRABLE INITIALLY DEFERRED)`)
		require.NoError(t, err)
		// lib/pq cancels once, to no effect if the statement has not begun. A test that waits for its own lock would hang.
		_, err = db.Pool.Exec(t.Context(), `ALTER DATABASE `+pgx.Identifier{db.Pool.Config().ConnConfig.Database}.Sanitize()+` SET lock_timeout = '15s'`)
		require.NoError(t, err)
		pool, err := sql.Open("postgres", db.DSN)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, pool.Close()) })
		pool.SetMaxIdleConns(8)
		pools.Store(db, pool)
	})
	storetest.Run(t, func(t *testing.T) storetest.Backend {
		db := stock.Take(t)
		kept, _ := pools.Load(db)
		pool := kept.(*sql.DB)
		st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		exec := func(ctx context.Context, query string, args ...any) error {
			tx, err := postgres.SQLTxFrom(ctx)
			if err == nil {
				_, err = tx.ExecContext(ctx, query, args...)
			}
			return err
		}
		return storetest.Backend{
			Inbox: st, Letters: st, Outbox: st, Operator: st, Records: st, Calls: st, References: true, Amounts: true, Expects: true, Resolver: st, Sagas: allTimers{st, pool, db.Schema}, Repairs: st, Sweeping: st, Watched: st, Repeats: true,
			Advance: db.Clock(),
			Write: func(ctx context.Context, value string) error {
				return exec(ctx, `INSERT INTO `+effect(db)+` (value) VALUES ($1)`, value)
			},
			Read: func(ctx context.Context) (values []string, err error) {
				rows, err := pool.QueryContext(ctx, `SELECT value FROM `+effect(db))
				if err != nil {
					return nil, err
				}
				defer rows.Close()
				for rows.Next() {
					var value string
					if err := rows.Scan(&value); err != nil {
						return nil, err
					}
					values = append(values, value)
				}
				return values, rows.Err()
			},
			Abort: func(ctx context.Context) error { _ = exec(ctx, `SELECT 1/0`); return nil },
		}
	})
}

// allTimers looks at all timers each time, as a new process does: a clock that is moved by hours leaves some behind
// that no transaction does.
type allTimers struct {
	*postgres.SQLStore
	pool   *sql.DB
	schema string
}

func (s allTimers) TakeSagas(ctx context.Context, wanted store.SagaWanted) ([]store.TakenSaga, error) {
	fresh, err := postgres.NewSQL(s.pool, postgres.Config{Schema: s.schema})
	if err != nil {
		return nil, err
	}
	return fresh.TakeSagas(ctx, wanted)
}
