package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
)

func TestJoined_ALimitOnTheHandleDoesNotStallAHandler(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.NoError(t, insert(t.Context(), j.db, "o1"))
		j.db.SetMaxOpenConns(3)
		var requests sync.WaitGroup
		require.NoError(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, errorOf(j.db.ExecContext(ctx, credit)))
			for range 3 {
				requests.Go(func() { assert.NoError(t, errorOf(j.db.ExecContext(t.Context(), credit))) })
			}
			await.True(t, patience, time.Millisecond, func() bool { return j.db.Stats().InUse == 3 }, "all requests wait")
			return insert(ctx, j.db, "o2")
		}))
		requests.Wait()
		require.Equal(t, 3, j.sqlPool.Stats().MaxOpenConnections)
		require.Zero(t, j.sqlPool.Stats().MaxIdleClosed)
		require.Contains(t, j.log.String(), "a limit was set on the handle")
	})
}

func TestJoined_LimitsOnTheHandleAreThoseOfThePool(t *testing.T) {
	t.Parallel()
	shop := open(t)
	for name, c := range map[string]struct {
		set  func(db *sql.DB)
		seen func(sql.DBStats) bool
	}{
		"idle":      {func(db *sql.DB) { db.SetMaxIdleConns(0) }, func(s sql.DBStats) bool { return s.MaxIdleClosed > 0 }},
		"lifetime":  {func(db *sql.DB) { db.SetConnMaxLifetime(time.Millisecond) }, func(s sql.DBStats) bool { return s.MaxLifetimeClosed > 0 }},
		"idle time": {func(db *sql.DB) { db.SetConnMaxIdleTime(time.Millisecond) }, func(s sql.DBStats) bool { return s.MaxIdleTimeClosed > 0 }},
	} {
		pool := shop.sql(t, "pgx")
		db := shop.onSQL(t, pool).Joined()
		c.set(db)
		require.NoError(t, db.PingContext(t.Context()))
		await.True(t, patience, time.Millisecond, func() bool { return c.seen(pool.Stats()) }, "%s", name)
		require.NoError(t, db.Close())
	}
	pool := shop.sql(t, "pgx")
	db := shop.onSQL(t, pool).Joined()
	defer db.Close()
	after := func(limit int) int {
		db.SetMaxOpenConns(limit)
		require.NoError(t, db.PingContext(t.Context()))
		return pool.Stats().MaxOpenConnections
	}
	require.Equal(t, []int{4, 8}, []int{after(4), after(8)})
	pool.SetMaxOpenConns(20)
	require.Equal(t, 20, after(1), "the pool's own limit stays")
}

func TestJoined_ErrorsNameAStatementThatItsOwnTimeoutHasCutShort(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		for _, goesOn := range []bool{true, false} {
			require.ErrorContains(t, j.handle(func(ctx context.Context) error {
				short, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				require.Error(t, errorOf(j.db.ExecContext(short, `SELECT pg_sleep(30)`)))
				if goesOn {
					return insert(ctx, j.db, "o1")
				}
				return nil
			}), "an earlier statement was cut short by its context")
		}
		require.NoError(t, j.handle(func(ctx context.Context) error {
			require.ErrorContains(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
				return errors.Join(errorOf(tx.ExecContext(ctx, `SET LOCAL statement_timeout = 1000`)), errorOf(tx.ExecContext(ctx, `SELECT pg_sleep(30)`)))
			}), "statement timeout")
			return insert(ctx, j.db, "as the manual says")
		}))
		j.has("as the manual says")
	})
}

func TestJoined_ARepositorysCommitDropsOrEmptiesItsTemporaryTables(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		require.NoError(t, j.handle(func(ctx context.Context) error {
			for _, id := range []string{"o1", "o2"} {
				require.NoError(t, inOwn(ctx, j.db, nil, func(tx *sql.Tx) error {
					return errorOf(tx.ExecContext(ctx, `CREATE TEMP TABLE Incoming ON COMMIT DROP AS SELECT '`+id+`' AS id;
						create temporary table if not exists "Staged" (id text) on commit delete rows;
						INSERT INTO "Staged" TABLE incoming; INSERT INTO invoices SELECT id, 1 FROM "Staged"`))
				}))
			}
			return nil
		}))
		j.has("o1", "o2")
	})
}
