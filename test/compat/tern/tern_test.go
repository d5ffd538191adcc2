package tern_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/tern/v2/migrate"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
)

func connect(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func migrator(t *testing.T, conn *pgx.Conn) *migrate.Migrator {
	t.Helper()
	made, err := migrate.NewMigrator(t.Context(), conn, "oncebox.schema_version")
	require.NoError(t, err)
	made.Data["schema"] = `"oncebox"`
	require.NoError(t, made.LoadMigrations(migrations.FS()))
	return made
}

func TestTern_ReadsTheFilesAsPrintDoes(t *testing.T) {
	t.Parallel()
	var printed strings.Builder
	require.NoError(t, migrations.Print(&printed, migrations.Options{}))
	all := migrator(t, nil).Migrations
	require.Len(t, all, strings.Count(printed.String(), ".sql\n\n"))
	for _, one := range all {
		require.Contains(t, printed.String(), "\n-- "+one.Name+"\n\n"+one.UpSQL+"\n", one.Name)
	}
}

func TestTern_TakesTurnsWithUp(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Empty(t)
	theirs, ours := connect(t, dsn), connect(t, dsn)
	_, err := theirs.Exec(t.Context(), `CREATE SCHEMA oncebox`)
	require.NoError(t, err)
	earlier, beside := migrator(t, theirs), new(errgroup.Group)
	earlier.OnStart = func(number int32, _, _, _ string) {
		if number == 2 {
			beside.Go(func() error { return migrations.Up(t.Context(), ours, migrations.Options{}) })
		}
	}
	require.NoError(t, earlier.Migrate(t.Context()))
	require.NoError(t, beside.Wait())
	state, err := migrations.Status(t.Context(), ours, migrations.Options{})
	require.NoError(t, err)
	require.Equal(t, len(earlier.Migrations), state.Current)
	require.Equal(t, state.Current, state.Latest)
}

func TestUp_FailsWithTheTextOfTern(t *testing.T) {
	t.Parallel()
	conn := connect(t, pgtest.Empty(t))
	_, err := conn.Exec(t.Context(), `CREATE SCHEMA oncebox; CREATE TABLE oncebox.consumer ()`)
	require.NoError(t, err)
	theirs := migrator(t, conn).Migrate(t.Context())
	require.Error(t, theirs)
	err = migrations.Up(t.Context(), conn, migrations.Options{})
	require.EqualError(t, err, "migrate: "+theirs.Error())
	require.ErrorAs(t, err, new(*pgconn.PgError))
}
