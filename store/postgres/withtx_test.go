package postgres_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// sent are the topics of the messages that are committed.
func sent(t *testing.T, db *pgtest.DB) []string {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), `SELECT topic FROM `+table(db, "outbox")+` ORDER BY id`)
	require.NoError(t, err)
	topics, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return topics
}

func TestWithTx_HandlerRunsInATransactionOfTheTest(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	handle := func(ctx context.Context) error {
		if err := write(ctx, db, "one"); err != nil {
			return err
		}
		return st.Append(ctx, store.Message{Topic: "invoices"})
	}
	t.Run("which takes back what it wrote and sent", func(t *testing.T) {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		require.NoError(t, handle(postgres.WithTx(t.Context(), tx)))
		var written int
		require.NoError(t, tx.QueryRow(t.Context(), `SELECT count(*) FROM `+table(db, "effect")).Scan(&written))
		require.Equal(t, 1, written, "seen by the test")
		require.NoError(t, tx.Rollback(t.Context()))
		committed(t, db)
		require.Empty(t, sent(t, db))
	})
	t.Run("or keeps both", func(t *testing.T) {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		require.NoError(t, handle(postgres.WithTx(t.Context(), tx)))
		require.NoError(t, tx.Commit(t.Context()))
		committed(t, db, "one")
		require.Equal(t, []string{"invoices"}, sent(t, db))
	})
}

func TestWithTx_HandlerFindsTheRulesOfProduction(t *testing.T) {
	t.Parallel()
	db := setup(t)
	config := db.Pool.Config()
	postgres.GuardPool(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	own, err := pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = own.Rollback(t.Context()) }()
	ctx := postgres.WithTx(t.Context(), own)

	tx, err := postgres.TxFrom(ctx)
	require.NoError(t, err)
	require.ErrorIs(t, tx.Commit(ctx), store.ErrManagedTx)
	require.ErrorIs(t, tx.Rollback(ctx), store.ErrManagedTx)
	_, err = pool.Exec(ctx, `SELECT 1`)
	require.ErrorIs(t, err, postgres.ErrPoolInHandler)
	savepoint, err := tx.Begin(ctx)
	require.NoError(t, err)
	_, err = savepoint.Exec(ctx, `SELECT 1/0`)
	require.Error(t, err)
	require.NoError(t, savepoint.Rollback(ctx))
	require.NoError(t, write(ctx, db, "after it"))

	st := open(t, db)
	held, err := st.ClaimAlso(ctx, claimOf(t, dedup.Key{ID: "other"}))
	require.NoError(t, err)
	require.Nil(t, held, "further claims are taken as in a handler")
}

// A part of a handler that has a savepoint can be called with it, as the whole is with the transaction.
func TestWithTx_TakesASavepointOfTheHandler(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
	ctx := unit.Context(t.Context())
	for _, part := range []string{"undone", "kept"} {
		tx, err := postgres.TxFrom(ctx)
		require.NoError(t, err)
		savepoint, err := tx.Begin(ctx)
		require.NoError(t, err)
		inPart := postgres.WithTx(ctx, savepoint)
		require.NoError(t, write(inPart, db, part))
		require.NoError(t, st.Append(inPart, store.Message{Topic: part}))
		if part == "undone" {
			require.NoError(t, savepoint.Rollback(ctx))
			continue
		}
		require.NoError(t, savepoint.Commit(ctx))
	}
	require.NoError(t, unit.Commit(t.Context()))
	committed(t, db, "kept")
	require.Equal(t, []string{"kept"}, sent(t, db))
}

// mockTx knows Exec and QueryRow; all else panics.
type mockTx struct {
	pgx.Tx
	asked []string
}

func (m *mockTx) Exec(_ context.Context, sql string, _ ...any) (pgconn.CommandTag, error) {
	m.asked = append(m.asked, sql)
	return pgconn.NewCommandTag("INSERT 0 1"), nil
}

func (m *mockTx) QueryRow(_ context.Context, sql string, _ ...any) pgx.Row {
	m.asked = append(m.asked, sql)
	return seven{}
}

type seven struct{}

func (seven) Scan(into ...any) error { *into[0].(*int) = 7; return nil }

func TestWithTx_TakesAMock(t *testing.T) {
	t.Parallel()
	var mock mockTx
	tx, err := postgres.TxFrom(postgres.WithTx(t.Context(), &mock))
	require.NoError(t, err)
	var balance int
	require.NoError(t, tx.QueryRow(t.Context(), `SELECT balance`).Scan(&balance))
	require.Equal(t, 7, balance)
	tag, err := tx.Exec(t.Context(), `INSERT`)
	require.NoError(t, err)
	require.EqualValues(t, 1, tag.RowsAffected())
	require.Equal(t, []string{`SELECT balance`, `INSERT`}, mock.asked)
	require.ErrorIs(t, tx.Commit(t.Context()), store.ErrManagedTx)
}

func TestWithSQLTx_HandlerRunsInATransactionOfTheTest(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := openSQL(t, db)
	pool := openSQLDB(t, db)
	for _, commit := range []bool{false, true} {
		tx, err := pool.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		ctx := postgres.WithSQLTx(t.Context(), tx)
		require.Equal(t, ctx, postgres.WithSQLTx(ctx, tx))
		require.NoError(t, writeSQL(ctx, db, "one"))
		require.NoError(t, st.Append(ctx, store.Message{Topic: "invoices"}))
		if !commit {
			require.NoError(t, tx.Rollback())
			committed(t, db)
			require.Empty(t, sent(t, db))
			continue
		}
		require.NoError(t, tx.Commit())
		committed(t, db, "one")
		require.Equal(t, []string{"invoices"}, sent(t, db))
	}
}

func TestTxFrom_SaysWhyThereIsNone(t *testing.T) {
	t.Parallel()
	inMemory, _, err := memory.New().Begin(t.Context(), claimOf(t, dedup.Key{ID: "1"}))
	require.NoError(t, err)
	onPgx, onSQL := postgres.WithTx(t.Context(), &mockTx{}), postgres.WithSQLTx(t.Context(), new(sql.Tx))
	for name, one := range map[string]struct {
		of   func(context.Context) error
		ctx  context.Context
		says string
	}{
		"outside a handler":               {txFrom, t.Context(), "call this inside a handler, with the message's context"},
		"in a handler on another store":   {txFrom, inMemory.Context(t.Context()), "memory.TxFrom for memory.New"},
		"database/sql, on another store":  {sqlTxFrom, inMemory.Context(t.Context()), "memory.TxFrom for memory.New"},
		"pgx, and the store is on sql":    {txFrom, onSQL, "postgres.SQLTxFrom for postgres.NewSQL"},
		"sql, and the store is on pgx":    {sqlTxFrom, onPgx, "postgres.TxFrom for postgres.New"},
		"no transaction was given":        {txFrom, postgres.WithTx(onPgx, nil), "memory.TxFrom for memory.New"},
		"no transaction of sql was given": {sqlTxFrom, postgres.WithSQLTx(onSQL, nil), "memory.TxFrom for memory.New"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := one.of(one.ctx)
			require.Equal(t, store.ErrNoTx, err, "as programs have compared it")
			require.ErrorContains(t, err, one.says)
		})
	}
}

func txFrom(ctx context.Context) error { _, err := postgres.TxFrom(ctx); return err }

func sqlTxFrom(ctx context.Context) error { _, err := postgres.SQLTxFrom(ctx); return err }
