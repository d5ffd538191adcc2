package postgres_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"

	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// plainDriver hides that a connection is one of pgx, as other drivers are, and those that trace.
type plainDriver struct{ driver.Connector }

func (d plainDriver) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := d.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return plainConn{conn.(fullConn)}, nil
}

type plainConn struct{ fullConn }

type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.SessionResetter
	driver.Pinger
}

// onEachDriver runs check where the driver knows how a transaction is, and where the server has to be asked.
func onEachDriver(t *testing.T, check func(t *testing.T, db *pgtest.DB, st *postgres.SQLStore)) {
	t.Parallel()
	for name, connector := range map[string]func(db *pgtest.DB) driver.Connector{
		"pgx":     func(db *pgtest.DB) driver.Connector { return stdlib.GetPoolConnector(db.Pool) },
		"another": func(db *pgtest.DB) driver.Connector { return plainDriver{stdlib.GetPoolConnector(db.Pool)} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			pool := sql.OpenDB(connector(db))
			pool.SetMaxIdleConns(0) // so that pgx gets back what it lends
			pool.SetMaxOpenConns(1)
			t.Cleanup(func() { require.NoError(t, pool.Close()) })
			st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			check(t, db, st)
		})
	}
}

func threeClaims() (claims []store.Claim) {
	for id := range byte(3) {
		claims = append(claims, store.Claim{ID: dedup.ClaimID{id + 1}, Consumer: billing})
	}
	return claims
}

func takeThree(t *testing.T, st *postgres.SQLStore) store.Batch {
	t.Helper()
	batch, held, err := st.BeginBatch(t.Context(), threeClaims())
	require.NoError(t, err)
	require.Equal(t, make([]*store.Held, 3), held, "all are free")
	return batch
}

func TestSQLBatch_HandlerThatEndsTheTransactionCommitsNothing(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *pgtest.DB, st *postgres.SQLStore) {
		for name, end := range map[string]func(tx *sql.Tx) error{
			"commits":                func(tx *sql.Tx) error { return tx.Commit() },
			"commits by a statement": func(tx *sql.Tx) error { _, err := tx.ExecContext(t.Context(), `COMMIT`); return err },
			"rolls back":             func(tx *sql.Tx) error { _ = tx.Rollback(); return sql.ErrTxDone },
		} {
			for _, done := range []bool{true, false} {
				batch := takeThree(t, st)
				ctx := batch.Context(t.Context(), 0)
				require.NoError(t, writeSQL(ctx, db, name))
				tx, err := postgres.SQLTxFrom(ctx)
				require.NoError(t, err)
				require.Error(t, end(tx), name)
				if done {
					_, err = batch.Done(0)
					require.ErrorIs(t, err, store.ErrManagedTx, name)
					require.NoError(t, batch.Rollback(t.Context()))
				} else { // one handler for all
					require.ErrorIs(t, batch.Commit(t.Context()), store.ErrManagedTx, name)
				}
				written, err := effects(t.Context(), db)
				require.NoError(t, err)
				require.Empty(t, written, name)
			}
		}
		require.NoError(t, takeThree(t, st).Commit(t.Context()), "no claim was committed")
	})
}

func TestSQLBatch_NamesTheHandlerThatAborts(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *pgtest.DB, st *postgres.SQLStore) {
		batch := takeThree(t, st)
		require.NoError(t, writeSQL(batch.Context(t.Context(), 0), db, "one"))
		_, err := batch.Done(0)
		require.NoError(t, err)
		tx, err := postgres.SQLTxFrom(batch.Context(t.Context(), 1))
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), `SELECT 1/0`)
		require.Error(t, err)
		_, err = batch.Done(1)
		require.ErrorIs(t, err, store.ErrAborted)
		require.NoError(t, batch.Rollback(t.Context()))
		require.NoError(t, takeThree(t, st).Rollback(t.Context()), "the connection is as good as new")
	})
}

func TestSQLBatch_HandlerThatLeavesRowsOpenIsNamed(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := openSQL(t, db)
	batch := takeThree(t, st)
	tx, err := postgres.SQLTxFrom(batch.Context(t.Context(), 0))
	require.NoError(t, err)
	rows, err := tx.QueryContext(t.Context(), `SELECT generate_series(1, 100000)`)
	require.NoError(t, err)
	require.True(t, rows.Next())
	_, err = batch.Done(0)
	require.ErrorContains(t, err, "left rows open")
	require.NoError(t, batch.Rollback(t.Context()))
	require.NoError(t, rows.Close())
	require.NoError(t, takeThree(t, st).Rollback(t.Context()))
}
