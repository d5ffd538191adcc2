package postgres_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func alsoClaim(t *testing.T, consumer, id string) store.Claim {
	t.Helper()
	claim, err := dedup.NewClaimID(consumer, dedup.Key{Scope: dedup.Global, ID: id})
	require.NoError(t, err)
	return store.Claim{ID: claim, Consumer: store.Consumer{Name: consumer, Retention: time.Hour}}
}

func TestClaimAlso_GoesBackWithItsSavepoint(t *testing.T) {
	t.Parallel()
	st := open(t, setup(t))
	do := alsoClaim(t, "reserve", "1")
	unit, _, err := st.Begin(t.Context(), alsoClaim(t, "release", "1"))
	require.NoError(t, err)
	ctx := unit.Context(t.Context())
	tx, err := postgres.TxFrom(ctx)
	require.NoError(t, err)
	savepoint, err := tx.Begin(ctx)
	require.NoError(t, err)
	held, err := st.ClaimAlso(ctx, do)
	require.NoError(t, err)
	require.Nil(t, held)
	require.NoError(t, savepoint.Rollback(ctx))

	action, held, err := st.Begin(t.Context(), do)
	require.NoError(t, err)
	require.Nil(t, held)
	require.NoError(t, action.Commit(t.Context()))
	held, err = st.ClaimAlso(ctx, do)
	require.NoError(t, err)
	require.NotNil(t, held, "it is the action's by now")
	require.NoError(t, unit.Commit(t.Context()))
}

// All connections may belong to handlers that take further claims.
func TestClaimAlso_NeedsNoConnectionOfItsOwn(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	config := db.Pool.Config()
	config.MaxConns = 1
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	do := alsoClaim(t, "reserve", "1")
	done, _, err := open(t, db).Begin(t.Context(), do)
	require.NoError(t, err)
	require.NoError(t, done.Commit(t.Context()))

	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	unit, _, err := st.Begin(t.Context(), alsoClaim(t, "release", "1"))
	require.NoError(t, err)
	held, err := st.ClaimAlso(unit.Context(t.Context()), do)
	require.NoError(t, err)
	require.NotNil(t, held)
	require.NoError(t, unit.Commit(t.Context()))
}
