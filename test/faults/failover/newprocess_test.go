package failover_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnce_ANewProcessRefusesAnOldPrimary(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	first := func() error {
		st, _ := open(t, address(port(t, servers.primary), port(t, servers.replica)))
		_, err := st.Now(t.Context())
		return err
	}
	require.NoError(t, first())
	require.NoError(t, servers.replica.Promote(t.Context()))
	require.ErrorContains(t, first(), "old primary")
}
