//go:build failpoint

package crash_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func (s site) openPostgres(ctx context.Context) (storage, tables, error) {
	config, err := pgxpool.ParseConfig(s.DSN)
	if err != nil {
		return nil, nil, err
	}
	config.MaxConns = cmp.Or(s.Connections, 8)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	st, err := postgres.New(pool, postgres.Config{Schema: s.Schema})
	return st, pgTables(s.Schema), err
}

// pgTables are the tables of a schema.
type pgTables string

func (p pgTables) table(name string) string { return pgx.Identifier{string(p), name}.Sanitize() }

// exec reports whether the statement has found a row.
func (pgTables) exec(ctx context.Context, statement string, args ...any) (bool, error) {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return false, err
	}
	done, err := tx.Exec(ctx, statement, args...)
	return done.RowsAffected() > 0, err
}

func (p pgTables) note(ctx context.Context, effect string) error {
	_, err := p.exec(ctx, `INSERT INTO `+p.table("effect")+` (order_id) VALUES ($1)`, effect)
	return err
}

func (p pgTables) hasFailed(ctx context.Context) (bool, error) {
	return p.exec(ctx, `SELECT FROM `+p.table("inbox_attempt"))
}

func (p pgTables) take(ctx context.Context) (bool, error) {
	return p.exec(ctx, `UPDATE `+p.table("shelf")+` SET pieces = pieces - 1 WHERE pieces > 0`)
}

func (p pgTables) putBack(ctx context.Context, effect string) (bool, error) {
	return p.exec(ctx, `UPDATE `+p.table("shelf")+` SET pieces = pieces + 1 WHERE EXISTS (SELECT FROM `+p.table("effect")+` WHERE order_id = $1)`, effect)
}

// pgLedger is a schema of the test's own.
type pgLedger struct {
	pgTables
	db    *pgtest.DB
	clock func(context.Context, time.Duration) error
}

func onPostgres(t *testing.T) *pgLedger {
	t.Helper()
	db := pgtest.Migrated(t)
	l := &pgLedger{pgTables: pgTables(db.Schema), db: db, clock: db.Clock()}
	l.do(t, `CREATE TABLE `+l.table("effect")+` (order_id text NOT NULL, place bigint GENERATED ALWAYS AS IDENTITY)`)
	l.do(t, `CREATE TABLE `+l.table("shelf")+` AS SELECT 0 AS pieces`)
	return l
}

func (l *pgLedger) do(t *testing.T, statement string, args ...any) {
	t.Helper()
	_, err := l.db.Pool.Exec(t.Context(), statement, args...)
	require.NoError(t, err)
}

func (l *pgLedger) site() site { return site{DSN: l.db.DSN, Schema: l.db.Schema} }

func (l *pgLedger) written(t *testing.T) []string {
	t.Helper()
	rows, err := l.db.Pool.Query(t.Context(), `SELECT order_id FROM `+l.table("effect")+` ORDER BY place`)
	require.NoError(t, err)
	effects, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return effects
}

func (l *pgLedger) transactions(t *testing.T) int {
	return l.db.Counts(t, `SELECT 'all', count(DISTINCT xmin::text)::int FROM %s`, "effect")["all"]
}

func (l *pgLedger) letters(t *testing.T) map[string]int {
	return l.db.Counts(t, `SELECT class, count(*)::int FROM %s GROUP BY 1`, "dead_letter")
}

func (l *pgLedger) attempts(t *testing.T) map[string]int {
	return l.db.Counts(t, `SELECT class, sum(attempts)::int FROM %s GROUP BY 1`, "inbox_attempt")
}

func (l *pgLedger) record(t *testing.T, order string) (class, reason string) {
	t.Helper()
	err := l.db.Pool.QueryRow(t.Context(),
		`SELECT coalesce(failure_class, ''), coalesce(last_error, '') FROM `+l.table("idempotency_store")+` WHERE idempotency_key = $1`, order).Scan(&class, &reason)
	require.NoError(t, err)
	return class, reason
}

func (l *pgLedger) advance(t *testing.T, by time.Duration) {
	t.Helper()
	require.NoError(t, l.clock(t.Context(), by))
}

func (l *pgLedger) status(t *testing.T, order string) (status store.SagaStatus) {
	t.Helper()
	require.NoError(t, l.db.Pool.QueryRow(t.Context(), `SELECT status FROM `+l.table("saga")+` WHERE saga_key = $1`, order).Scan(&status))
	return status
}

func (l *pgLedger) stock(t *testing.T, pieces int) {
	t.Helper()
	l.do(t, `UPDATE `+l.table("shelf")+` SET pieces = $1`, pieces)
}

func (l *pgLedger) shelf(t *testing.T) (pieces int) {
	t.Helper()
	require.NoError(t, l.db.Pool.QueryRow(t.Context(), `SELECT pieces FROM `+l.table("shelf")).Scan(&pieces))
	return pieces
}
