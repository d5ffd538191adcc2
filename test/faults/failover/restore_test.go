package failover_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// notice looks at a server as the start of a service does.
func notice(t *testing.T, server *embedpg.Server) servicestate.Restore {
	t.Helper()
	st, pool := open(t, server.DSN)
	defer pool.Close()
	_, err := servicestate.NoticeRestore(t.Context(), roles.Of(st), time.Now(), func(time.Time) string { return "" })
	require.NoError(t, err)
	state, err := servicestate.LoadRestore(t.Context(), roles.Of(st))
	require.NoError(t, err)
	return state
}

func giveSignOfLife(t *testing.T, server *embedpg.Server, last contract.Deployment) {
	t.Helper()
	st, pool := open(t, server.DSN)
	defer pool.Close()
	_, _, err := servicestate.Record[contract.Contract]("billing").Change(t.Context(), roles.Of(st), func(c *contract.Contract) error {
		c.Deployments = []contract.Deployment{last}
		return nil
	})
	require.NoError(t, err)
}

func TestRestore_ToAPointInTimeIsNoticed(t *testing.T) {
	t.Parallel()
	p := &pair{t: t, primary: start(t)}
	require.Empty(t, notice(t, p.primary).Sign)
	giveSignOfLife(t, p.primary, contract.Deployment{Seen: time.Now(), Stopped: true})
	var err error
	p.replica, err = p.primary.Replica(t.Context(), embedpg.Config{})
	require.NoError(t, err)
	t.Cleanup(p.replica.Stop)
	p.failOver()
	require.Contains(t, notice(t, p.replica).Sign, "on a new timeline")
}

func TestRestore_OfASnapshotIsNoticedByTheLateStartOfItsServer(t *testing.T) {
	t.Parallel()
	server := start(t)
	for _, c := range []struct {
		last contract.Deployment
		sign string
	}{
		{contract.Deployment{Seen: time.Now().Add(-time.Minute)}, "^$"},
		{contract.Deployment{Seen: time.Now().Add(-time.Hour), Stopped: true}, "^$"},
		{contract.Deployment{Seen: time.Now().Add(-time.Hour)}, "as from a snapshot"},
	} {
		require.Empty(t, notice(t, server).Sign)
		giveSignOfLife(t, server, c.last)
		require.NoError(t, server.Halt(t.Context()))
		require.NoError(t, server.Resume(t.Context()))
		require.Regexp(t, c.sign, notice(t, server).Sign)
	}
}

func TestFailover_IsNoSignOfARestore(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	before := notice(t, p.primary)
	giveSignOfLife(t, p.primary, contract.Deployment{Seen: time.Now()})
	require.NotEmpty(t, before.Home)
	require.Eventually(t, func() bool {
		return ask[bool](t, p.replica, `SELECT EXISTS (SELECT FROM oncebox.consumer_contract HAVING count(*) = 2)`)
	}, patience, 10*time.Millisecond)
	p.failOver()
	after := notice(t, p.replica)
	require.NotEqual(t, before.Server, after.Server)
	before.Server = after.Server
	require.Equal(t, before, after)
}
