package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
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

// tenant makes a role that may write effects, and has no rights on the store.
func tenant(t *testing.T, db *pgtest.DB) (quoted string) {
	t.Helper()
	quoted = pgx.Identifier{"Tenant of " + db.Schema}.Sanitize()
	for _, sql := range []string{
		`CREATE ROLE ` + quoted, `GRANT USAGE ON SCHEMA ` + pgx.Identifier{db.Schema}.Sanitize() + ` TO ` + quoted,
		`ALTER TABLE ` + table(db, "effect") + ` ADD COLUMN by text NOT NULL DEFAULT current_user`,
		`GRANT INSERT ON ` + table(db, "effect") + ` TO ` + quoted,
	} {
		_, err := db.Pool.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	t.Cleanup(func() {
		_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), `DROP OWNED BY `+quoted+`; DROP ROLE `+quoted)
		require.NoError(t, err)
	})
	return quoted
}

// handling is a store with what its handlers have.
type handling interface {
	store.Inbox
	store.Appender
	store.Sagas
	store.Batches
}

// Row security is done so: a handler works as the tenant whose message it has.
func TestHandler_ThatTakesAnotherRoleSendsAndItsClaimCommits(t *testing.T) {
	t.Parallel()
	for driver, open := range map[string]func(t *testing.T, db *pgtest.DB, pool *pgxpool.Pool) (handling, func(ctx context.Context, sql string) error){
		"pgx": func(t *testing.T, db *pgtest.DB, pool *pgxpool.Pool) (handling, func(ctx context.Context, sql string) error) {
			st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			return st, func(ctx context.Context, sql string) error {
				tx, err := postgres.TxFrom(ctx)
				if err == nil {
					_, err = tx.Exec(ctx, sql)
				}
				return err
			}
		},
		"database/sql": func(t *testing.T, db *pgtest.DB, pool *pgxpool.Pool) (handling, func(ctx context.Context, sql string) error) {
			shared := stdlib.OpenDBFromPool(pool)
			t.Cleanup(func() { require.NoError(t, shared.Close()) })
			st, err := postgres.NewSQL(shared, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			return st, func(ctx context.Context, text string) error {
				var tx *sql.Tx
				tx, err := postgres.SQLTxFrom(ctx)
				if err == nil {
					_, err = tx.ExecContext(ctx, text)
				}
				return err
			}
		},
	} {
		for _, how := range []string{`SET ROLE %s`, `SET LOCAL ROLE %s`, `SELECT set_config('role', '%s', true)`, `SET LOCAL ROLE %s; SAVEPOINT mine`, `SELECT public.enter()`} {
			t.Run(driver+" "+how, func(t *testing.T) {
				t.Parallel()
				db := setup(t)
				role := tenant(t, db)
				config := db.Pool.Config()
				config.MaxConns = 2 // a handler has one, and finds out about a new consumer on the other
				pool, err := pgxpool.NewWithConfig(t.Context(), config)
				require.NoError(t, err)
				t.Cleanup(pool.Close)
				st, exec := open(t, db, pool)
				take := strings.ReplaceAll(how, "%s", role)
				if strings.Contains(how, "'%s'") { // a text, and no name
					take = strings.ReplaceAll(how, "%s", "Tenant of "+db.Schema)
				}

				handle := func(ctx context.Context, id string) {
					t.Helper()
					require.NoError(t, exec(ctx, take))
					require.NoError(t, exec(ctx, `INSERT INTO `+table(db, "effect")+` (value) VALUES ('`+id+`')`))
					require.NoError(t, st.Append(ctx, note(id)))
					held, err := st.ClaimAlso(ctx, claimOf(t, dedup.Key{ID: "also " + id}))
					require.NoError(t, err)
					require.Nil(t, held)
					opening := sagaOf(t, id)
					found, err := st.OpenSaga(ctx, opening)
					require.NoError(t, err)
					require.Nil(t, found)
					fails := errors.New("step fails")
					_, err = st.ChangeSaga(ctx, store.SagaLock{ID: opening.ID}, func(ctx context.Context, _ store.Saga) (store.SagaChange, error) {
						require.NoError(t, exec(ctx, `INSERT INTO `+table(db, "effect")+` (value) VALUES ('undone `+id+`')`))
						return store.SagaChange{}, fails
					})
					require.ErrorIs(t, err, fails)
					_, err = st.ClaimAlso(ctx, claimOf(t, dedup.Key{ID: id}))
					require.ErrorIs(t, err, store.ErrOwnClaim)
					require.NoError(t, exec(ctx, `INSERT INTO `+table(db, "effect")+` (value) VALUES ('again `+id+`')`), "it still has its role")
				}
				if how == `SELECT public.enter()` { // which the store can't see
					_, err := db.Pool.Exec(t.Context(), `CREATE FUNCTION public.enter() RETURNS void LANGUAGE plpgsql AS 'BEGIN SET LOCAL ROLE `+role+`; END'`)
					require.NoError(t, err)
					if driver == "pgx" {
						unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
						require.NoError(t, exec(unit.Context(t.Context()), take))
						require.NoError(t, st.Append(unit.Context(t.Context()), note("1")))
						err := unit.Commit(t.Context())
						require.ErrorIs(t, err, store.ErrUnavailable, "the message comes again")
					}
				}
				for _, id := range []string{"1", "2", "3"} {
					unit := begin(t, st, claimOf(t, dedup.Key{ID: id}))
					handle(unit.Context(t.Context()), id)
					require.NoError(t, unit.Commit(t.Context()))
				}
				batch, held, err := st.BeginBatch(t.Context(), []store.Claim{claimOf(t, dedup.Key{ID: "4"}), claimOf(t, dedup.Key{ID: "5"})})
				require.NoError(t, err)
				require.Equal(t, []*store.Held{nil, nil}, held)
				handle(batch.Context(t.Context(), 0), "4")
				_, err = batch.Done(0)
				require.NoError(t, err)
				batch.Drop(1)
				require.NoError(t, batch.Commit(t.Context()))

				require.Equal(t, map[string]int{"Tenant of " + db.Schema: 8}, db.Counts(t, `SELECT by, count(*)::int FROM %s GROUP BY 1`, "effect"))
				require.Equal(t, 4, db.Counts(t, `SELECT 'all', count(*)::int FROM %s`, "outbox")["all"])
				require.Equal(t, 8, db.Counts(t, `SELECT 'all', count(*)::int FROM %s`, "inbox")["all"])
			})
		}
	}
}

// On database/sql nobody sees a statement of a handler, and asking for the role costs a trip.
func TestHandler_ThatTakesAnotherRoleAfterManyThatDoNotIsRunAgain(t *testing.T) {
	t.Parallel()
	db := setup(t)
	role := tenant(t, db)
	st := openSQL(t, db)
	handle := func(id string, take bool) error {
		t.Helper()
		unit := begin(t, st, claimOf(t, dedup.Key{ID: id}))
		defer func() { _ = unit.Rollback(t.Context()) }()
		ctx := unit.Context(t.Context())
		if take {
			tx, err := postgres.SQLTxFrom(ctx)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, `SET ROLE `+role)
			require.NoError(t, err)
		}
		if err := st.Append(ctx, note(id)); err != nil {
			return err
		}
		return unit.Commit(t.Context())
	}
	for i := range 101 {
		require.NoError(t, handle(fmt.Sprint(i), false))
	}
	err := handle("a", true)
	require.ErrorIs(t, err, store.ErrNoRights)
	require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "it is not counted")
	for _, id := range []string{"a", "b"} {
		require.NoError(t, handle(id, true))
	}
	require.NoError(t, handle("c", false), "no session has kept the role")
}
