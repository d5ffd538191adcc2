package pgtest

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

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

// MigrateTo takes an existing schema up to a version, as an earlier release did: it runs the printed SQL, and passes on no grants.
func MigrateTo(t testing.TB, on Session, schema string, version int) {
	t.Helper()
	ctx, table, current := t.Context(), pgx.Identifier{schema, "schema_version"}.Sanitize(), 0
	_, err := on.Exec(ctx, fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %[1]s (version int4 NOT NULL); INSERT INTO %[1]s SELECT 0 WHERE NOT EXISTS (SELECT FROM %[1]s)`, table))
	require.NoError(t, err)
	require.NoError(t, on.QueryRow(ctx, `SELECT version FROM `+table).Scan(&current))
	var printed strings.Builder
	require.NoError(t, migrations.Print(&printed, migrations.Options{Schema: schema}))
	for i, text := range migrationHeading.Split(printed.String(), -1)[1:][current:version] {
		_, err = on.Exec(ctx, fmt.Sprintf("%s\n; UPDATE %s SET version = %d", text, table, current+i+1))
		require.NoError(t, err, "migration %d", current+i+1)
	}
}

// migrationHeading begins each part of what [migrations.Print] writes.
var migrationHeading = regexp.MustCompile(`(?m)^-- (\d{4}_\w+\.sql|How far the tables are\.)$`)
