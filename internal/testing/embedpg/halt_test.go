package embedpg_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

func TestHalt_ServerComesBackWithItsData(t *testing.T) {
	t.Parallel()
	server, err := embedpg.Start(t.Context(), embedpg.Config{Own: true, Settings: map[string]string{"work_mem": "5MB"}})
	require.NoError(t, err)
	defer server.Stop()
	conn, err := pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `CREATE TABLE kept AS SELECT 'here' AS it`)
	require.NoError(t, err)
	require.NoError(t, server.Halt(t.Context()))
	_, err = pgx.Connect(t.Context(), server.DSN)
	require.Error(t, err)
	require.NoError(t, server.Resume(t.Context()))
	conn, err = pgx.Connect(t.Context(), server.DSN)
	require.NoError(t, err)
	var it, setting string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT it, current_setting('work_mem') FROM kept`).Scan(&it, &setting))
	require.Equal(t, "here", it)
	require.Equal(t, "5MB", setting)
}
