package postgres_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// half is a store on a server of its own.
func half(t *testing.T, server *embedpg.Server) (*pgtest.DB, *postgres.Store) {
	t.Helper()
	t.Cleanup(server.Stop)
	pool, err := pgxpool.New(t.Context(), server.DSN)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	db := &pgtest.DB{Pool: pool, Schema: migrations.DefaultSchema, DSN: server.DSN}
	return db, open(t, db)
}

// origin is the identity of an outbox, with a relay that leaves at once.
func origin(t *testing.T, st *postgres.Store) string {
	t.Helper()
	lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{2}, For: time.Minute})
	require.NoError(t, err)
	require.NoError(t, st.Leave(t.Context(), store.RelayID{2}))
	return lease.Origin
}

func TestSplit_WhatWaitsLeavesFromOneHalfAndWhatIsWrittenLaterFromItsOwn(t *testing.T) {
	t.Parallel()
	primary, err := embedpg.Start(t.Context(), embedpg.Config{Own: true})
	require.NoError(t, err)
	old, oldStore := half(t, primary)
	require.NoError(t, old.Pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error {
		return migrations.Up(t.Context(), conn.Conn(), migrations.Options{})
	}))
	r := newRelay(t, oldStore)
	append1(t, old, oldStore, "published")
	require.Equal(t, []string{"published"}, r.read())
	require.NoError(t, oldStore.Leave(t.Context(), r.cursor.Relay))
	later := func(db *pgtest.DB, st *postgres.Store) {
		t.Helper()
		delayed := note("delayed")
		delayed.Delay = time.Hour
		require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error { return st.Tx(tx).Append(t.Context(), delayed) }))
	}
	later(old, oldStore)
	_, err = oldStore.Tidy(t.Context()) // it ticks
	require.NoError(t, err)
	append1(t, old, oldStore, "waited")

	replica, err := primary.Replica(t.Context(), embedpg.Config{})
	require.NoError(t, err)
	append1(t, old, oldStore, "waited, too")
	require.NoError(t, primary.CatchUp(t.Context(), replica))
	require.NoError(t, replica.Promote(t.Context()))
	copied, copiedStore := half(t, replica)
	append1(t, copied, copiedStore, "since")
	later(copied, copiedStore)
	require.Equal(t, origin(t, oldStore), origin(t, copiedStore), "they would fence each other off")

	order := store.Order{Who: "ada", Why: "half of the tenants move"}
	require.ErrorIs(t, oldStore.SplitOutbox(t.Context(), order, time.Time{}), postgres.ErrPromotion, "it is no copy")
	require.NoError(t, copiedStore.SplitOutbox(t.Context(), order, time.Time{}))
	require.NotEqual(t, origin(t, oldStore), origin(t, copiedStore))
	require.Equal(t, []string{"since"}, newRelay(t, copiedStore).read())
	require.Equal(t, []string{"waited", "waited, too"}, newRelay(t, oldStore).read())
	for _, st := range []*postgres.Store{oldStore, copiedStore} {
		state, err := st.State(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, state.Delayed)
	}
}

// Managed services start a server again when they promote it.
func TestSplit_ACopyThatWasStartedAgainIsToldWhenItWasPromoted(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	append1(t, db, st, "waited")
	var promoted time.Time
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT clock_timestamp()`).Scan(&promoted))
	append1(t, db, st, "since")
	order := store.Order{Who: "ada", Why: "half of the tenants move"}
	require.ErrorIs(t, st.SplitOutbox(t.Context(), order, time.Time{}), postgres.ErrPromotion)
	require.NoError(t, st.SplitOutbox(t.Context(), order, promoted))
	require.Equal(t, []string{"since"}, newRelay(t, st).read())
	audit, err := st.Audit(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, "split", audit[0].Verb)
}
