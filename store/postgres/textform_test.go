package postgres_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// sessions are a pool whose sessions have a mode and a setting.
func sessions(t *testing.T, db *pgtest.DB, mode pgx.QueryExecMode, setting, value string) *pgxpool.Pool {
	t.Helper()
	config := db.Pool.Config()
	config.ConnConfig.DefaultQueryExecMode = mode
	config.ConnConfig.RuntimeParams[setting] = value
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// Old applications have set bytea_output for their database. In the modes for poolers the answers are text.
func TestStore_AnswersInTextAreReadInEachFormOfBytea(t *testing.T) {
	t.Parallel()
	everyByte := make([]byte, 256)
	for i := range everyByte {
		everyByte[i] = byte(i)
	}
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st, err := postgres.New(sessions(t, db, mode, "bytea_output", "escape"), postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			require.NoError(t, st.Check(t.Context(), store.UseRelay))
			claim := claimOf(t, dedup.Key{ID: "1"})
			claim.Fingerprint = someFingerprint(t)
			require.NoError(t, begin(t, st, claim).Commit(t.Context()))
			_, held, err := st.Begin(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, claim.Fingerprint, held.Record.Fingerprint)
			append1(t, db, st, string(everyByte))
			require.Equal(t, []string{string(everyByte)}, newRelay(t, st).read())
		})
	}
}

func TestStore_AnswersThatTheDriverCantReadAreRefusedByNameBeforeAMessageIsTouched(t *testing.T) {
	t.Parallel()
	db := setup(t)
	refuses := func(st interface {
		store.Inbox
		store.Checking
	}, setting string) {
		t.Helper()
		_, _, err := st.Begin(t.Context(), claimOf(t, dedup.Key{ID: "1"}))
		require.ErrorIs(t, err, postgres.ErrUnsafeDatabase)
		require.ErrorContains(t, err, setting)
		require.ErrorContains(t, err, "ALTER ROLE")
		require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "no message is given up for it")
		require.ErrorIs(t, st.Check(t.Context(), store.UseRelay), postgres.ErrUnsafeDatabase)
	}
	for _, style := range []string{"German", "SQL, DMY", "Postgres"} {
		st, err := postgres.New(sessions(t, db, pgx.QueryExecModeExec, "DateStyle", style), postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		refuses(st, "DateStyle = '"+strings.Split(style, ",")[0])
	}
	escaping := stdlib.OpenDBFromPool(sessions(t, db, pgx.QueryExecModeExec, "bytea_output", "escape"))
	t.Cleanup(func() { require.NoError(t, escaping.Close()) })
	st, err := postgres.NewSQL(escaping, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	refuses(st, "bytea_output = 'escape'")
	require.Zero(t, db.Counts(t, `SELECT 'all', count(*)::int FROM %s`, "inbox")["all"])
}
