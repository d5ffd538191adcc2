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
		require.Contains(t, j.log.String(), "a limit was set on the handle")
	})
}

func TestJoined_ALimitOnTheHandleCountsOnlyWhatGoesToThePool(t *testing.T) {
	onEachDriver(t, func(t *testing.T, j *joined) {
		prepared, err := j.db.PrepareContext(t.Context(), credit) //nolint:sqlclosecheck // it is deferred below
		require.NoError(t, err)
		defer prepared.Close()
		j.db.SetMaxOpenConns(1)
		only, err := j.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		for _, second := range []func(context.Context) error{j.db.PingContext, func(ctx context.Context) error { return errorOf(prepared.ExecContext(ctx)) }} {
			short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			require.ErrorIs(t, second(short), context.DeadlineExceeded)
			cancel()
		}
		require.NoError(t, only.Commit())
		require.NoError(t, j.handle(func(ctx context.Context) error {
			require.NoError(t, errorOf(j.db.ExecContext(t.Context(), `SELECT`)), "the claim's connection does not count")
			return insert(ctx, j.db, "o1")
		}))
		j.has("o1")
	})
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
