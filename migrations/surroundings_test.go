package migrations_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
)

func dial(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func exec(t *testing.T, conn *pgx.Conn, sql string) {
	t.Helper()
	_, err := conn.Exec(t.Context(), sql)
	require.NoError(t, err, sql)
}

// upTo makes the tables of an earlier release.
func upTo(t *testing.T, conn *pgx.Conn, version int) {
	t.Helper()
	exec(t, conn, `CREATE SCHEMA oncebox`)
	pgtest.MigrateTo(t, conn, "oncebox", version)
}

func upToDate(t *testing.T, conn *pgx.Conn, is bool) {
	t.Helper()
	state, err := migrations.Status(t.Context(), conn, migrations.Options{})
	require.NoError(t, err)
	require.Equal(t, is, !state.Pending(), "%+v", state)
}

// Everybody else waits behind a migration that waits: here for a backup, which reads the tables.
func TestUp_LetsOthersPassWhileItWaitsForALock(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Empty(t)
	conn := dial(t, dsn)
	upTo(t, conn, 4)
	backup := dial(t, dsn)
	exec(t, backup, `BEGIN; LOCK TABLE oncebox.consumer IN ACCESS SHARE MODE`)

	waits, migrated := make(chan error, 100), make(chan error, 1)
	go func() {
		migrated <- migrations.Up(context.WithoutCancel(t.Context()), conn, migrations.Options{OnWait: func(met error) { waits <- met }})
	}()
	require.ErrorContains(t, <-waits, "lock timeout")
	other := dial(t, dsn)
	exec(t, other, `SET statement_timeout = '10s'`)
	for i := range 20 {
		exec(t, other, fmt.Sprintf(`INSERT INTO oncebox.consumer (name, shadow, retention) VALUES ('%d', false, '1 day')`, i))
	}
	<-waits
	exec(t, backup, `ROLLBACK`)
	require.NoError(t, <-migrated)
	upToDate(t, conn, true)
}

func TestUp_SaysWhatItHasWaitedForInVain(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Empty(t)
	conn := dial(t, dsn)
	upTo(t, conn, 4)
	exec(t, dial(t, dsn), `BEGIN; LOCK TABLE oncebox.consumer IN ACCESS SHARE MODE`)
	ctx, stop := context.WithCancel(t.Context())
	err := migrations.Up(ctx, conn, migrations.Options{OnWait: func(error) { stop() }})
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "others hold locks on the tables")
	upToDate(t, conn, false)
}

// Debezium and others publish all tables. Postgres then refuses to change rows that have no key.
func TestUp_RunsWhereAllTablesArePublished(t *testing.T) {
	t.Parallel()
	for _, before := range []int{0, 4} {
		t.Run(fmt.Sprint("from ", before), func(t *testing.T) {
			t.Parallel()
			conn := dial(t, pgtest.Empty(t))
			if before > 0 {
				upTo(t, conn, before)
			}
			exec(t, conn, `CREATE PUBLICATION everything FOR ALL TABLES`)
			require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
			upToDate(t, conn, true)
		})
	}
}

// The role may make tables in a schema that an administrator has made for it, and no schema.
func TestUp_MakesNoSchemaThatIsThere(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Empty(t)
	conn := dial(t, dsn)
	role := conn.Config().Database + "_app"
	exec(t, conn, `CREATE ROLE `+role+`; CREATE SCHEMA oncebox AUTHORIZATION `+role)
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		admin, err := pgx.Connect(ctx, dsn)
		require.NoError(t, err)
		defer admin.Close(ctx)
		_, err = admin.Exec(ctx, `DROP OWNED BY `+role+`; DROP ROLE `+role)
		require.NoError(t, err)
	})
	exec(t, conn, `SET ROLE `+role)
	for range 2 { // and nothing that is there at all
		require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
		upToDate(t, conn, true)
		exec(t, conn, `RESET ROLE; REVOKE CREATE ON SCHEMA oncebox FROM `+role+`; SET ROLE `+role)
	}
}

func TestUpAndPrint_NoteWhoHasRunBeforeContracts(t *testing.T) {
	t.Parallel()
	var printed bytes.Buffer
	require.NoError(t, migrations.Print(&printed, migrations.Options{}))
	for name, c := range map[string]struct {
		from    int
		printed bool
		noted   []string
	}{
		"Up from 11":    {11, false, []string{"checkout " + servicestate.LenientTerms}},
		"Print from 11": {11, true, []string{"checkout " + servicestate.LenientTerms}},
		"Up from 12":    {12, false, []string{}},
	} {
		conn := dial(t, pgtest.Empty(t))
		upTo(t, conn, c.from)
		exec(t, conn, `INSERT INTO oncebox.consumer (name, shadow, retention) VALUES ('checkout', false, '1 day'), ('checkout', true, '1 day')`)
		if c.printed {
			_, fromTwelve, found := strings.Cut(printed.String(), "\n-- 0012_")
			require.True(t, found)
			exec(t, conn, "-- 0012_"+fromTwelve)
		} else {
			require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
		}
		rows, _ := conn.Query(t.Context(), `SELECT name || ' ' || convert_from(terms, 'UTF8') FROM oncebox.consumer_contract`)
		noted, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		require.Equal(t, c.noted, noted, name)
	}
}

func TestUp_GoesOnWhereSomebodyHasRunThePrintedSQL(t *testing.T) {
	t.Parallel()
	var printed bytes.Buffer
	require.NoError(t, migrations.Print(&printed, migrations.Options{}))
	conn := dial(t, pgtest.Empty(t))
	exec(t, conn, printed.String())
	exec(t, conn, `SELECT version FROM oncebox.schema_version`)
	upToDate(t, conn, true)
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))

	exec(t, conn, `DROP TABLE oncebox.schema_version`) // earlier releases printed none
	upToDate(t, conn, true)
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))

	older, _, found := strings.Cut(printed.String(), "\n-- 0004_")
	require.True(t, found)
	conn = dial(t, pgtest.Empty(t))
	exec(t, conn, older)
	upToDate(t, conn, false)
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
	exec(t, conn, `SELECT version FROM oncebox.schema_version`)
	upToDate(t, conn, true)
}

func TestPrint_RecordsAnUpgradeAndNeverLowersTheVersion(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	conn, options := connect(t, db), migrations.Options{Schema: db.Schema}
	var printed strings.Builder
	require.NoError(t, migrations.Print(&printed, options))
	exec(t, conn, printed.String())
	_, end, _ := strings.Cut(printed.String(), "-- How far the tables are.")
	for ahead, want := range map[int]int{-1: 0, 1: 1} {
		state, err := migrations.Status(t.Context(), conn, options)
		require.NoError(t, err)
		exec(t, conn, fmt.Sprintf(`UPDATE %s.schema_version SET version = %d; %s`, db.Schema, state.Latest+ahead, end))
		state, err = migrations.Status(t.Context(), conn, options)
		require.NoError(t, err)
		require.Equal(t, state.Latest+want, state.Current)
	}
}

func TestUp_NamesACopyWithoutRows(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	conn, options := connect(t, db), migrations.Options{Schema: db.Schema}
	require.NoError(t, migrations.Up(t.Context(), conn, options))
	exec(t, conn, `DELETE FROM `+db.Schema+`.schema_version`)
	_, err := migrations.Status(t.Context(), conn, options)
	require.ErrorContains(t, err, "pg_dump --schema-only")
	require.ErrorContains(t, migrations.Up(t.Context(), conn, options), "drop it and migrate again")
	exec(t, conn, `DROP SCHEMA `+db.Schema+` CASCADE`)
	require.NoError(t, migrations.Up(t.Context(), conn, options))
}
