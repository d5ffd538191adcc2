package pgtest

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"text/template"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/migrations"
)

// Session is a connection or a pool.
type Session interface {
	Exec(ctx context.Context, statement string, args ...any) (pgconn.CommandTag, error)
	QueryRow(ctx context.Context, query string, args ...any) pgx.Row
}

// MigrateTo takes an existing schema up to a version, as an earlier release did: it runs the files as they are, and passes on no grants.
func MigrateTo(t testing.TB, on Session, schema string, version int) {
	t.Helper()
	ctx, table, current := t.Context(), pgx.Identifier{schema, "schema_version"}.Sanitize(), 0
	_, err := on.Exec(ctx, fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %[1]s (version int4 NOT NULL); INSERT INTO %[1]s SELECT 0 WHERE NOT EXISTS (SELECT FROM %[1]s)`, table))
	require.NoError(t, err)
	require.NoError(t, on.QueryRow(ctx, `SELECT version FROM `+table).Scan(&current))
	names, err := fs.Glob(migrations.FS(), "*.sql")
	require.NoError(t, err)
	for i, name := range names[current:version] {
		file, err := template.New(name).Funcs(template.FuncMap{"until": func(n int) int { return n }}).ParseFS(migrations.FS(), name)
		require.NoError(t, err)
		var text strings.Builder
		require.NoError(t, file.Execute(&text, map[string]string{"schema": pgx.Identifier{schema}.Sanitize()}))
		_, err = on.Exec(ctx, fmt.Sprintf("%s\n; UPDATE %s SET version = %d", &text, table, current+i+1))
		require.NoError(t, err, name)
	}
}
