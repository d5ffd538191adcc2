package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestPQ_WakesRelaysButCannotListen(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	pool, err := sql.Open("postgres", db.DSN)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	st, err := postgres.NewSQL(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	require.ErrorIs(t, st.ListenForAppends(t.Context(), func() {}), errors.ErrUnsupported)

	listener, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	calls := 0
	require.ErrorIs(t, listener.ListenForAppends(ctx, func() {
		if calls++; calls == 1 {
			st.Wake()
		} else {
			stop()
		}
	}), context.Canceled)
}
