package layouts_test

import (
	"context"
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/migrations"
)

func address(t *testing.T, variable string) string {
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test/all`, which starts the servers", variable)
	return os.Getenv(variable)
}

func connectToPostgres(t *testing.T) *pgxpool.Pool {
	pool, err := pgxpool.New(t.Context(), address(t, "ONCEBOX_POSTGRES_DSN"))
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func migratePostgres(ctx context.Context, pool *pgxpool.Pool, schema string) error {
	return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: schema})
	})
}
