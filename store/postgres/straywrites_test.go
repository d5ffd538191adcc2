package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestReport_CountsUnitsThatTheHandlerDidNotUseOnDatabaseSQLToo(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := openSQL(t, db)
	for name, handle := range map[string]func(unit store.Unit) error{
		"writes elsewhere": func(store.Unit) error { return nil },
		"writes":           func(unit store.Unit) error { return writeSQL(unit.Context(t.Context()), db, "one") },
		"sends": func(unit store.Unit) error {
			return st.Append(unit.Context(t.Context()), store.Message{Topic: "notes"})
		},
		"takes a further claim": func(unit store.Unit) error {
			_, err := st.ClaimAlso(unit.Context(t.Context()), claimOf(t, dedup.Key{ID: "another"}))
			return err
		},
	} {
		claim := claimOf(t, dedup.Key{ID: name})
		claim.Consumer = watchedConsumer
		unit := begin(t, st, claim)
		require.NoError(t, handle(unit), name)
		require.NoError(t, unit.Commit(t.Context()), name)
	}
	link := linkOf(t, st, watchedConsumer)
	require.Equal(t, []int64{4, 1}, []int64{link.Units, link.Unused})
}

// The look at what was written meanwhile goes with COMMIT, and must not hide why that fails.
func TestAside_LookTakesNothingFromCommit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	pool := openSQLDB(t, db)
	st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for name, st := range map[string]store.Inbox{"pgx": open(t, db), "database/sql": st} {
		unit := begin(t, st, claimOf(t, dedup.Key{ID: name}))
		require.NoError(t, unit.Commit(t.Context()))
		require.ErrorIs(t, unit.Commit(t.Context()), store.ErrTxClosed)
		seen, remedy := unit.(store.Watchful).Aside()
		require.Empty(t, seen+remedy, "nothing was written meanwhile")
		_, held, err := st.Begin(t.Context(), claimOf(t, dedup.Key{ID: name}))
		require.NoError(t, err)
		require.Equal(t, dedup.Completed, held.Record.Status)
	}
}
