package failover_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

// In transaction mode PgBouncer 1.18 knows no prepared statements; in session mode nobody notices.
func TestDoctor_APoolerIsFoundOnlyIfItForgetsStatements(t *testing.T) {
	t.Parallel()
	server := start(t)
	pooler := startPooler(t, server)
	forgets := func(address string) bool {
		t.Helper()
		pool, err := pgxpool.New(t.Context(), address)
		require.NoError(t, err)
		defer pool.Close()
		st, err := postgres.New(pool, postgres.Config{})
		require.NoError(t, err)
		facts, err := doctor.Gather(t.Context(), pool, st, migrations.Options{})
		require.NoError(t, err)
		return slices.ContainsFunc(doctor.Diagnose(facts), func(one doctor.Finding) bool { return one.Rule == "pooler-prepares" })
	}
	require.True(t, forgets(pooler.address("postgres")))
	require.False(t, forgets(server.DSN))

	// The command works with an address that does not say how to send statements, several times.
	for range 3 {
		command := exec.CommandContext(t.Context(), "go", "run", "github.com/oncebox/oncebox/cmd/oncebox", "doctor")
		command.Env = append(os.Environ(), "ONCEBOX_POSTGRES_DSN="+strings.TrimSuffix(pooler.address("postgres"), "&default_query_exec_mode=exec"))
		out, _ := command.CombinedOutput()
		require.Contains(t, string(out), "RISKY: pooler-prepares")
	}

	settings, err := os.ReadFile(pooler.settings())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(pooler.settings(), []byte(strings.Replace(string(settings), "pool_mode = transaction", "pool_mode = session", 1)), 0o644))
	pooler.order("RELOAD")
	require.False(t, forgets(pooler.address("postgres")))
}
