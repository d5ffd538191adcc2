package failover_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

func TestFailover_IsNoSignOfARestore(t *testing.T) {
	t.Parallel()
	notice := func(server *embedpg.Server) whole.State {
		st, pool := open(t, server.DSN)
		defer pool.Close()
		_, err := whole.Notice(t.Context(), roles.Of(st), time.Now(), func(time.Time) string { return "" })
		require.NoError(t, err)
		state, err := whole.Load(t.Context(), roles.Of(st))
		require.NoError(t, err)
		return state
	}
	p := startPair(t)
	before := notice(p.primary)
	require.NotEmpty(t, before.Home)
	require.Eventually(t, func() bool {
		return ask[bool](t, p.replica, `SELECT EXISTS (SELECT FROM oncebox.consumer_contract)`)
	}, patience, 10*time.Millisecond)
	p.failOver()
	require.Equal(t, before, notice(p.replica))
}
