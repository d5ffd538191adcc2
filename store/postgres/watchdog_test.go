package postgres_test

import (
	"context"
	"strings"
	"sync/atomic"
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

// withNames fills in {schema}, and the roles of groupPool.
func withNames(db *pgtest.DB, sql string) string {
	return strings.NewReplacer("{schema}", db.Schema, "{group}", db.Schema+"_group", "{login}", db.Schema+"_a", "{next}", db.Schema+"_b").Replace(sql)
}

// groupPool makes the role {group} with the members {login} and {next}, runs prepare, and returns a pool of {login}.
func groupPool(t *testing.T, db *pgtest.DB, prepare string, change func(*pgxpool.Config)) *pgxpool.Pool {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), withNames(db, `
CREATE ROLE {group};
CREATE ROLE {login} LOGIN PASSWORD 'secret' IN ROLE {group};
CREATE ROLE {next} LOGIN PASSWORD 'secret' IN ROLE {group};
GRANT USAGE ON SCHEMA {schema} TO {group};
GRANT ALL ON ALL TABLES IN SCHEMA {schema} TO {group};
GRANT ALL ON ALL SEQUENCES IN SCHEMA {schema} TO {group};`+prepare))
	require.NoError(t, err)
	t.Cleanup(func() {
		_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), withNames(db, `DROP OWNED BY {group}; DROP ROLE {login}, {next}, {group}`))
		require.NoError(t, err)
	})
	return db.PoolFor("group", func(config *pgxpool.Config) {
		config.ConnConfig.User, config.ConnConfig.Password = withNames(db, "{login}"), "secret"
		if change != nil {
			change(config)
		}
	})
}

const switchToGroup = `ALTER ROLE {login} SET role = {group}; ALTER ROLE {next} SET role = {group};`

func storeOnPool(t *testing.T, db *pgtest.DB, pool *pgxpool.Pool, driver string) postgres.Ports {
	t.Helper()
	if driver == "pgx" {
		st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		return st
	}
	wrapped := stdlib.OpenDBFromPool(pool)
	t.Cleanup(func() { _ = wrapped.Close() })
	st, err := postgres.NewSQL(wrapped, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return st
}

// runInBatch runs a statement as the handler of a batch that gives way, and ends the batch.
func runInBatch(t *testing.T, st postgres.Ports, sql string) (ofStatement, ofBatch error) {
	t.Helper()
	claim := claimOf(t, dedup.Key{ID: "1"})
	claim.GivesWay = true
	batch, _, err := st.BeginBatch(t.Context(), []store.Claim{claim})
	require.NoError(t, err)
	ctx := batch.Context(t.Context(), 0)
	if onSQL, err := postgres.SQLTxFrom(ctx); err == nil {
		_, ofStatement = onSQL.ExecContext(ctx, sql)
	} else {
		tx, err := postgres.TxFrom(ctx)
		require.NoError(t, err)
		_, ofStatement = tx.Exec(ctx, sql)
	}
	if _, err := batch.Done(0); err != nil {
		_ = batch.Rollback(t.Context())
		return ofStatement, err
	}
	return ofStatement, batch.Commit(t.Context())
}

func TestBatch_GivesWayThoughItsSessionIsHidden(t *testing.T) {
	t.Parallel()
	const (
		revokeFunction = `REVOKE EXECUTE ON FUNCTION pg_stat_get_activity FROM PUBLIC;`
		// Another server has none of the batch's sessions.
		otherServer = `
CREATE FUNCTION {schema}.pg_stat_get_activity(int) RETURNS SETOF pg_stat_activity LANGUAGE sql AS 'SELECT * FROM pg_stat_activity LIMIT 0'`
	)
	for name, one := range map[string]struct {
		prepare, onConnect, inHandler string
		rotates, canceled             bool
	}{
		"the login has a role":     {prepare: switchToGroup, canceled: true},
		"the pool sets a role":     {onConnect: `SET ROLE {group}`, canceled: true},
		"the handler sets a role":  {inHandler: `SET LOCAL ROLE {group};`, canceled: true},
		"activity is not tracked":  {prepare: `ALTER ROLE {login} SET track_activities = off`, canceled: true},
		"the views are revoked":    {prepare: switchToGroup + `REVOKE SELECT ON pg_locks, pg_stat_activity FROM PUBLIC`, canceled: true},
		"the login has rotated":    {rotates: true},
		"the function is revoked":  {prepare: revokeFunction},
		"another server answers":   {prepare: otherServer, onConnect: `SET search_path = {schema}, pg_catalog`},
		"deadlocks are found soon": {prepare: revokeFunction + `ALTER ROLE {login} SET deadlock_timeout = '300ms'`, inHandler: `SET LOCAL lock_timeout = '300ms';`},
	} {
		for _, driver := range []string{"pgx", "sql"} {
			t.Run(name+"/"+driver, func(t *testing.T) {
				t.Parallel()
				db := setup(t)
				var logins atomic.Int32
				pool := groupPool(t, db, one.prepare, func(config *pgxpool.Config) {
					config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
						if one.rotates && logins.Add(1) > 1 {
							config.User = withNames(db, "{next}")
						}
						return nil
					}
					config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
						_, err := conn.Exec(ctx, withNames(db, one.onConnect))
						return err
					}
				})
				_, err := db.Pool.Exec(t.Context(), `SELECT pg_advisory_lock(1)`)
				require.NoError(t, err)

				// The timeout stands for a deadlock: the block catches either.
				ofStatement, ofBatch := runInBatch(t, storeOnPool(t, db, pool, driver), withNames(db,
					`DO $$ BEGIN SET LOCAL lock_timeout = '1s';`+one.inHandler+` PERFORM pg_advisory_xact_lock(1); EXCEPTION WHEN OTHERS THEN NULL; END $$`))
				require.ErrorContains(t, ofBatch, "its batch has waited for a lock")
				if one.canceled {
					require.ErrorContains(t, ofStatement, "SQLSTATE 57014")
				}
			})
		}
	}
}

func TestBatch_WithAHiddenSessionMayBeSlow(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := storeOnPool(t, db, groupPool(t, db, switchToGroup, nil), "sql")
	ofStatement, ofBatch := runInBatch(t, st, `SELECT pg_sleep(1)`)
	require.NoError(t, ofStatement)
	require.NoError(t, ofBatch)
}
