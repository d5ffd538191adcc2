package pgtest

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// Empty creates an empty database, like a new user's, and returns its address. options are passed to CREATE DATABASE.
func Empty(t testing.TB, options ...string) string {
	t.Helper()
	return create(t, "test_"+randomName(), strings.Join(options, " "))
}

// create makes a database that is dropped when the test ends, and returns its address.
func create(t testing.TB, name, options string) string {
	t.Helper()
	execute(t.Context(), t, server(t).DSN, `CREATE DATABASE `+name+" "+options)
	t.Cleanup(func() {
		execute(context.WithoutCancel(t.Context()), t, server(t).DSN, `DROP DATABASE `+name+` WITH (FORCE)`)
	})
	dsn, err := inDatabase(server(t).DSN, name)
	require.NoError(t, err)
	return dsn
}

// execute runs a statement on a connection of its own.
func execute(ctx context.Context, t testing.TB, dsn, sql string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	require.NoError(t, err)
}

// Example runs an example that needs Postgres, which go test skips because it has no output to compare. The environment
// points it to a database with oncebox's tables and those that tables creates. Use the returned connection to check its
// effects.
//
// The test can't be parallel, since the environment is the process's.
func Example(t *testing.T, tables string, example func()) *pgx.Conn {
	t.Helper()
	dsn := Installed(t)
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	_, err = conn.Exec(t.Context(), tables)
	require.NoError(t, err)
	t.Setenv(embedpg.DSNVariable, dsn)
	example()
	return conn
}
