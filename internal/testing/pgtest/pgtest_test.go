package pgtest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

func TestOpen_UnqualifiedNamesFail(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+db.Schema+`.present ()`)
	require.NoError(t, err)
	_, err = db.Pool.Exec(t.Context(), `SELECT FROM present`)
	require.Error(t, err)
	_, err = db.Pool.Exec(t.Context(), `SELECT FROM `+db.Schema+`.present`)
	require.NoError(t, err)
}

func TestOpen_TestsDoNotShareASchema(t *testing.T) {
	t.Parallel()
	require.NotEqual(t, pgtest.Open(t).Schema, pgtest.Open(t).Schema)
}

func TestStock_SubtestsFindADatabaseAsItWasWhenItWasNew(t *testing.T) {
	t.Parallel()
	stock := pgtest.NewStock(t, func(t testing.TB, db *pgtest.DB) {
		_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+db.Schema+`.own (value int)`)
		require.NoError(t, err)
	})
	var first *pgtest.DB
	var before string
	for range 3 {
		t.Run("", func(t *testing.T) {
			db := stock.Take(t)
			after := stateOf(t, db)
			if first == nil {
				first, before = db, after
			}
			require.Same(t, first, db, "it is used again")
			require.Equal(t, before, after)
			for _, change := range []string{
				`INSERT INTO %s.own VALUES (1)`,
				`INSERT INTO %s.consumer (name, shadow, retention) VALUES ('billing', false, '1 hour')`,
				`UPDATE %s.outbox_bucket SET bucket = bucket + 100`,
				`DELETE FROM %s.sweep`,
				`SELECT nextval('%s.outbox_id'), nextval('%[1]s.outbox_cursor_id_seq')`,
				`CREATE OR REPLACE FUNCTION %s.clock() RETURNS timestamptz LANGUAGE sql AS $$ SELECT '-infinity'::timestamptz $$`,
			} {
				_, err := db.Pool.Exec(t.Context(), fmt.Sprintf(change, db.Schema))
				require.NoError(t, err, change)
			}
			require.NotEqual(t, before, stateOf(t, db))
		})
	}
}

func TestStock_KeepsFewConnectionsOfABusySubtest(t *testing.T) {
	t.Parallel()
	stock := pgtest.NewStock(t, func(testing.TB, *pgtest.DB) {})
	var db *pgtest.DB
	t.Run("", func(t *testing.T) {
		db = stock.Take(t)
		for range 8 {
			conn, err := db.Pool.Acquire(t.Context())
			require.NoError(t, err)
			t.Cleanup(conn.Release)
		}
	})
	require.EqualValues(t, 2, db.Pool.Stat().TotalConns())
}

// stateOf is all that a test can find in a database.
func stateOf(t *testing.T, db *pgtest.DB) (state string) {
	t.Helper()
	var everyRow string
	require.NoError(t, db.Pool.QueryRow(t.Context(), `
		SELECT string_agg(format('SELECT %L || t::text AS found FROM %s t', relname, oid::regclass), ' UNION ALL ')
		FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relkind = 'r'`, db.Schema).Scan(&everyRow))
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT string_agg(found, E'\n' ORDER BY found) FROM (
		SELECT concat_ws(' ', sequencename, last_value) FROM pg_sequences WHERE schemaname = $1
		UNION ALL SELECT prosrc FROM pg_proc WHERE pronamespace = to_regnamespace($1::text)
		UNION ALL `+everyRow+`) AS all_of_it (found)`, db.Schema).Scan(&state))
	return state
}
