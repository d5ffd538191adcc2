package pgtest

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
)

// Empty creates an empty database, like a new user's, and returns its address. options are passed to CREATE DATABASE.
func Empty(t testing.TB, options ...string) string {
	t.Helper()
	name := "test_" + randomName()
	run := func(ctx context.Context, sql string) {
		t.Helper()
		conn, err := pgx.Connect(ctx, server(t).DSN)
		require.NoError(t, err)
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		require.NoError(t, err)
	}
	run(t.Context(), `CREATE DATABASE `+name+" "+strings.Join(options, " "))
	t.Cleanup(func() { run(context.WithoutCancel(t.Context()), `DROP DATABASE `+name+` WITH (FORCE)`) })
	dsn, err := inDatabase(server(t).DSN, name)
	require.NoError(t, err)
	return dsn
}

// Example runs an example that needs Postgres, which go test skips because it has no output to compare. The environment
// points it to a database with oncebox's tables and those that tables creates. Use the returned connection to check its
// effects.
//
// The test can't be parallel, since the environment is the process's.
func Example(t *testing.T, tables string, example func()) *pgx.Conn {
	t.Helper()
	dsn := Empty(t)
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
	_, err = conn.Exec(t.Context(), tables)
	require.NoError(t, err)
	t.Setenv(embedpg.DSNVariable, dsn)
	example()
	return conn
}
