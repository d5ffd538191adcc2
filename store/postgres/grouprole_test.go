package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestOverview_SeesTheTransactionsOfALoginThatHasSwitchedItsRole(t *testing.T) {
	t.Parallel()
	db := setup(t)
	pool := groupPool(t, db, switchToGroup+`ALTER ROLE {login} NOINHERIT`, nil)
	tx, err := pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
	for _, driver := range []string{"pgx", "sql"} {
		view, err := storeOnPool(t, db, pool, driver).Overview(t.Context())
		require.NoError(t, err)
		require.Positive(t, view.OldestTransaction, driver)
		var role string
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT current_user`).Scan(&role))
		require.Equal(t, withNames(db, "{group}"), role)
	}
}

func TestAside_NoticesAWriteOfAHiddenSession(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]string{
		"the login has a role":  switchToGroup,
		"the views are revoked": `REVOKE SELECT ON pg_locks, pg_stat_activity FROM PUBLIC`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			pool := groupPool(t, db, prepare, nil)
			unit := begin(t, storeOnPool(t, db, pool, "pgx"), claimOf(t, dedup.Key{ID: "1"}))
			_, err := pool.Exec(t.Context(), `INSERT INTO `+table(db, "effect")+` VALUES ('stray')`)
			require.NoError(t, err)
			require.NoError(t, unit.Commit(t.Context()))
			seen, _ := unit.(store.Watchful).Aside()
			require.Contains(t, seen, "something was written")
		})
	}
}
