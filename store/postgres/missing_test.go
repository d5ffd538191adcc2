package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// backing is what both stores do.
type backing interface {
	store.Inbox
	store.DeadLetters
	store.Outbox
	store.Records
	store.Sagas
	store.Sweeping
	store.Watched
}

func TestStore_MissingTablesAreNamedByTheirRemedy(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t) // with a schema, and nothing in it
	for driver, st := range map[string]backing{"pgx": open(t, db), "database/sql": openSQL(t, db)} {
		ask := map[string]func(ctx context.Context) error{
			"a message": func(ctx context.Context) error {
				_, _, err := st.Begin(ctx, claimOf(t, dedup.Key{ID: "1"}))
				return err
			},
			"a clock": func(ctx context.Context) error { _, err := st.Now(ctx); return err },
			"a relay": func(ctx context.Context) error {
				_, err := st.Lease(ctx, store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute})
				return err
			},
			"a sweeper": func(ctx context.Context) error {
				_, err := st.Sweep(ctx, store.SweepOrder{Part: store.SweepClaims, Rows: 1})
				return err
			},
			"a saga": func(ctx context.Context) error {
				_, err := st.TakeSagas(ctx, store.SagaWanted{Name: "order", Definition: 1, Limit: 1, Lease: time.Minute})
				return err
			},
			"dead letters": func(ctx context.Context) error { _, err := st.Letters(ctx, "billing", 1); return err },
			"reports":      func(ctx context.Context) error { _, err := st.Reports(ctx, 1); return err },
		}
		for name, one := range ask {
			err := one(t.Context())
			require.ErrorIs(t, err, store.ErrNoTables, "%s on %s", name, driver)
			require.ErrorContains(t, err, "schema "+db.Schema+" lacks some or all of oncebox's tables", "%s on %s", name, driver)
			require.ErrorContains(t, err, "make them with `oncebox migrate up --schema "+db.Schema+"`, or migrations.Up", "%s on %s", name, driver)
		}
	}
	t.Run("also in a transaction of the program's own", func(t *testing.T) {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		defer func() { _ = tx.Rollback(t.Context()) }()
		require.ErrorIs(t, open(t, db).Tx(tx).Append(t.Context(), store.Message{Topic: "invoices"}), store.ErrNoTables)
		own, err := openSQLDB(t, db).BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = own.Rollback() }()
		require.ErrorIs(t, openSQL(t, db).Tx(own).Append(t.Context(), store.Message{Topic: "invoices"}), store.ErrNoTables)
	})
	t.Run("and the store goes on when they are there", func(t *testing.T) {
		st := open(t, db)
		_, _, err := st.Begin(t.Context(), claimOf(t, dedup.Key{ID: "1"}))
		require.ErrorIs(t, err, store.ErrNoTables)
		require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "no message is given up for it")
		conn, err := pgx.Connect(t.Context(), db.DSN)
		require.NoError(t, err)
		defer conn.Close(t.Context())
		require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{Schema: db.Schema}))
		require.NoError(t, begin(t, st, claimOf(t, dedup.Key{ID: "1"})).Commit(t.Context()))
	})
}

func TestStore_RefusesASchemaBefore14UntilItIsMigrated(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), pgtest.Open(t)
	stores := map[string]interface {
		backing
		store.Checking
	}{"pgx": open(t, db), "database/sql": openSQL(t, db)}
	for _, version := range []int{8, 11, 12, 13} {
		pgtest.MigrateTo(t, db.Pool, db.Schema, version)
		for driver, st := range stores {
			claim := claimOf(t, dedup.Key{ID: driver})
			_, _, unclaimed := st.Begin(ctx, claim)
			for name, err := range map[string]error{
				"a message": unclaimed, "a saga": st.SaveSagaRules(ctx, claim.Consumer, 1, []byte(`[]`)),
				"a service": st.Check(ctx, store.UseService), "a relay": st.Check(ctx, store.UseRelay),
			} {
				require.ErrorIs(t, err, store.ErrNoTables, "%s on %s, version %d", name, driver, version)
				require.ErrorContains(t, err, "oncebox migrate up", "%s on %s, version %d", name, driver, version)
			}
			require.Equal(t, dedup.ClassInfrastructure, st.Classify(unclaimed), "no message is given up for it")
		}
	}
	pgtest.MigrateTo(t, db.Pool, db.Schema, 15)
	for driver, st := range stores {
		require.NoError(t, st.Check(ctx, store.UseService))
		require.NoError(t, begin(t, st, claimOf(t, dedup.Key{ID: driver})).Commit(ctx))
	}
}

func TestStore_MissingTablesOfAHandlerAreItsOwnBusiness(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
	tx, err := postgres.TxFrom(unit.Context(t.Context()))
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `INSERT INTO `+table(db, "invoice")+` VALUES (1)`)
	require.ErrorContains(t, err, "invoice")
	require.NotErrorIs(t, err, store.ErrNoTables)
	require.NotErrorIs(t, unit.Commit(t.Context()), store.ErrNoTables)
}
