package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestSQLStore_WaitsForAConnectionAsLongAsItsCaller(t *testing.T) {
	t.Parallel()
	db := setup(t)
	pool := openSQLDB(t, db)
	pool.SetMaxOpenConns(1)
	st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	_, lease := own(t, st, "1", 0)
	busy, err := pool.Conn(t.Context())
	require.NoError(t, err)
	for name, ask := range map[string]func(ctx context.Context) error{
		"SettleRecord": func(ctx context.Context) error {
			return st.SettleRecord(ctx, lease, store.Ending{}, func(context.Context) error { return nil })
		},
		"Begin": func(ctx context.Context) error {
			_, _, err := st.Begin(ctx, claimOf(t, dedup.Key{ID: "2"}))
			return err
		},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		answered := make(chan error, 1)
		go func() { answered <- ask(ctx) }()
		require.ErrorIs(t, await.Receive(t, patience, answered, name+" waits for ever"), store.ErrUnavailable, name)
	}
	require.NoError(t, busy.Close())
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{}, func(context.Context) error { return nil }))
}
