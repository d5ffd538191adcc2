package main

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// role makes one that can log in, and is gone when the test ends.
func role(t *testing.T, db *pgtest.DB, name string) string {
	t.Helper()
	name += " of " + db.Schema[:20]
	quoted := pgx.Identifier{name}.Sanitize()
	_, err := db.Pool.Exec(t.Context(), `CREATE ROLE `+quoted+` LOGIN`)
	require.NoError(t, err)
	t.Cleanup(func() {
		_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), `DROP OWNED BY `+quoted+`; DROP ROLE `+quoted)
		require.NoError(t, err)
	})
	return name
}

// as makes commands work as a role.
func as(t *testing.T, db *pgtest.DB, role string) {
	t.Helper()
	address, err := url.Parse(db.DSN)
	require.NoError(t, err)
	query := address.Query()
	query.Set("role", role)
	address.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20") // a plus is one in a database's address
	t.Setenv(cli.DSNVariable, address.String())
}

// grant runs what the command prints.
func grant(t *testing.T, db *pgtest.DB, args ...string) {
	t.Helper()
	status, out, errOut := execute(t, "", append([]string{"migrate", "grants", "--schema", db.Schema}, args...)...)
	require.Zero(t, status, errOut)
	_, err := db.Pool.Exec(t.Context(), out)
	require.NoError(t, err)
}

func TestMigrateGrants_NamesStayWhatTheyAre(t *testing.T) {
	t.Setenv(cli.DSNVariable, "") // it needs no database
	status, out, errOut := execute(t, "", "migrate", "grants", "--schema", "My Shop", "--role", `Bill"; DROP TABLE x; --`, "--for", "reader")
	require.Zero(t, status, errOut)
	for line := range strings.Lines(out) {
		require.Regexp(t, `^(DO \$\$ BEGIN )?GRANT [A-Z, ]+ ON [A-Z]+ "My Shop"(\.[a-z_0-9()]+(, "My Shop"\.[a-z_0-9()]+)*)? TO "Bill""; DROP TABLE x; --";( EXCEPTION WHEN undefined_table THEN NULL; END \$\$;)?\n$`, line)
	}
	for says, args := range map[string][]string{
		"--role is missing":        nil,
		`"sweeping" is no use`:     {"--role", "billing", "--for", "service,sweeping"},
		"Schema: holds a quote":    {"--role", "billing", "--schema", `a"b`},
		"is not a name of 1 to 63": {"--role", strings.Repeat("x", 64)},
	} {
		status, out, errOut := execute(t, "", append([]string{"migrate", "grants"}, args...)...)
		require.NotZero(t, status)
		require.Empty(t, out)
		require.Contains(t, errOut, says)
	}
}

func TestMigrateGrants_AReaderMayRunEachCommandThatReads(t *testing.T) {
	b := setup(t)
	t.Chdir(t.TempDir()) // some write files
	claim := b.finish("1").String()
	letter := b.bury("2")
	reader := role(t, b.db, "reader")
	grant(t, b.db, "--role", reader, "--for", "reader")
	as(t, b.db, reader)
	given := map[string][]string{
		"claims show": {claim}, "dead show": {letter}, "records show": {claim}, "saga show": {claim}, "top": {"--once", "--every", "100ms"},
	}
	ran := 0
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		if path == "console" {
			return // it does not end; its own test reads each page as a reader
		}
		if command.Flag("schema") == nil || command.Flag("why") != nil || contains(routine, path) || strings.HasPrefix(path, "migrate ") && path != "migrate status" {
			return
		}
		status, out, errOut := execute(t, "", append(append(strings.Fields(path), given[path]...), "--schema", b.db.Schema)...)
		require.NotContains(t, out+errOut, "42501", path)
		require.NotContains(t, errOut, cli.DSNVariable, "%s did not connect", path)
		require.NotEqual(t, cli.StatusWrongUse, status, "%s: %s", path, errOut)
		ran++
	})
	require.Greater(t, ran, 10)
}

func TestMigrateUp_RolesHaveTheirRightsOnNewTables(t *testing.T) {
	db := pgtest.Open(t)
	pgtest.MigrateTo(t, db.Pool, db.Schema, 4)
	t.Setenv(cli.DSNVariable, db.DSN)
	service, reader, other := role(t, db, `Bill "the" Service`), role(t, db, "reader"), role(t, db, "other")
	_, err := db.Pool.Exec(t.Context(), `GRANT USAGE ON SCHEMA `+pgx.Identifier{db.Schema}.Sanitize()+` TO `+pgx.Identifier{other}.Sanitize())
	require.NoError(t, err)
	for name, does := range map[string]string{service: "service,relay,sweeper", reader: "reader"} {
		status, out, errOut := execute(t, "", "migrate", "grants", "--schema", db.Schema, "--role", name, "--for", does)
		require.Zero(t, status, errOut)
		for line := range strings.Lines(out) { // what is not there yet is refused
			_, _ = db.Pool.Exec(t.Context(), line)
			to := line[strings.Index(line, " TO "):]
			on := strings.Index(line, " ON TABLE ")
			if on < 0 {
				continue
			}
			for _, table := range strings.Split(line[on+len(" ON TABLE "):strings.Index(line, " TO ")], ", ") {
				_, _ = db.Pool.Exec(t.Context(), line[:on]+" ON TABLE "+table+to)
			}
		}
	}
	status, out, errOut := execute(t, "", "migrate", "up", "--schema", db.Schema)
	require.Zero(t, status, errOut)
	require.Contains(t, out, "role "+service+": has the rights")
	require.Contains(t, out, "role "+reader+": has the rights")
	require.NotContains(t, out, "role "+other)
	for _, c := range []struct {
		role, right string
		has         bool
	}{{service, "UPDATE", true}, {reader, "SELECT", true}, {reader, "UPDATE", false}, {other, "SELECT", false}} {
		var has bool
		require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT has_table_privilege($1::name, $2, $3)`, c.role, pgx.Identifier{db.Schema, "sweep"}.Sanitize(), c.right).Scan(&has))
		require.Equal(t, c.has, has, "%s of %s", c.right, c.role)
	}
}

// The administrator has made the schema.
func TestMigrateGrants_AMigratorMakesTheTablesWithEachOfItsRightsAndNotWithout(t *testing.T) {
	db := pgtest.Open(t)
	migrator := role(t, db, "migrator")
	schema, to := pgx.Identifier{db.Schema}.Sanitize(), pgx.Identifier{migrator}.Sanitize()
	up := func() (status int, errOut string) {
		t.Helper()
		as(t, db, migrator)
		status, _, errOut = execute(t, "", "migrate", "up", "--schema", db.Schema)
		return status, errOut
	}
	for _, right := range []string{"USAGE", "CREATE"} {
		grant(t, db, "--role", migrator, "--for", "migrator")
		_, err := db.Pool.Exec(t.Context(), `REVOKE `+right+` ON SCHEMA `+schema+` FROM `+to)
		require.NoError(t, err)
		status, errOut := up()
		require.Equal(t, cli.StatusFailed, status, right)
		require.Contains(t, errOut, "42501")
	}
	grant(t, db, "--role", migrator, "--for", "migrator")
	status, errOut := up()
	require.Zero(t, status, errOut)
}
