package failover_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestListen_LeavesNothingBehindAPoolerAndHearsWritersThere(t *testing.T) {
	t.Parallel()
	server := start(t)
	pooled, pool := open(t, startPooler(t, server).address("postgres"))
	require.ErrorIs(t, pooled.ListenForAppends(t.Context(), func() { t.Error("it listens") }), errors.ErrUnsupported)
	var left int
	require.NoError(t, pool.QueryRow(t.Context(), `
SELECT (SELECT count(*) FROM pg_listening_channels()) + (SELECT count(*) FROM pg_prepared_statements)
     + (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory')`).Scan(&left))
	require.Zero(t, left)

	direct, _ := open(t, server.DSN)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	calls := 0
	err := direct.ListenForAppends(ctx, func() {
		if calls++; calls == 1 {
			pooled.Wake()
		} else {
			stop()
		}
	})
	require.ErrorIs(t, err, context.Canceled)
}
