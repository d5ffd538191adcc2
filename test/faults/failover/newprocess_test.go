package failover_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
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

func TestOnce_ANewProcessRefusesAnOldPrimaryOnAPoolOfNew2(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	require.NoError(t, servers.replica.Promote(t.Context()))
	pool, err := pgxpool.New2(t.Context(), address(port(t, servers.primary), port(t, servers.replica)), pgxpool.Options{})
	require.NoError(t, err)
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	require.NoError(t, err)
	_, err = st.Now(t.Context())
	require.ErrorContains(t, err, "old primary")
}
