package main

import (
	"encoding/json"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// several sets up databases with the tables in the same schema, and a last one, down, which nobody answers for.
func several(t *testing.T) (eu, us *bed) {
	t.Helper()
	var beds []*bed
	list := ""
	for _, name := range []string{"eu", "us"} {
		dsn := pgtest.Empty(t)
		t.Setenv(cli.DatabasesVariable, "it="+dsn)
		status, _, errOut := execute(t, "", "migrate", "up")
		require.Zero(t, status, errOut)
		pool, err := pgxpool.New(t.Context(), dsn)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		db := &pgtest.DB{Pool: pool, Schema: "oncebox", DSN: dsn}
		st, err := postgres.New(db.Pool, postgres.Config{})
		require.NoError(t, err)
		beds = append(beds, &bed{st, t, db})
		list += name + "=" + dsn + " "
	}
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, closed.Close())
	t.Setenv(cli.DSNVariable, "")
	t.Setenv(cli.DatabasesVariable, list+"down=postgres://ann:secret@"+closed.Addr().String()+"/shop")
	return beds[0], beds[1]
}

func TestDatabases_AllAreAskedAndOneThatIsDownIsARow(t *testing.T) {
	eu, us := several(t)
	eu.bury("1")
	us.bury("2")
	us.bury("3")
	status, out, errOut := execute(t, "", "dead", "list")
	require.Equal(t, cli.StatusFailed, status)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	require.Len(t, lines, 5, out)
	require.Regexp(t, `^DATABASE +LETTER +`, lines[0])
	require.Regexp(t, `^eu +`, lines[1])
	require.Regexp(t, `^us +`, lines[2])
	require.Regexp(t, `^us +`, lines[3])
	require.Regexp(t, `^down +failed: connect to down: .*refused`, lines[4])
	require.Contains(t, errOut, "oncebox: failed: down")
	require.NotContains(t, out+errOut, "secret")
	require.NotContains(t, out+errOut, "127.0.0.1")

	status, out, _ = execute(t, "", "dead", "list", "--json")
	require.Equal(t, cli.StatusFailed, status)
	var all []struct{ Database, Letter, Error string }
	require.NoError(t, json.Unmarshal([]byte(out), &all))
	require.Len(t, all, 4)
	require.Equal(t, "eu", all[0].Database)
	require.NotEmpty(t, all[0].Letter)
	require.Equal(t, "down", all[3].Database)
	require.Contains(t, all[3].Error, "refused")

	// The worst counts: that something was found is less than that one is down.
	status, _, errOut = execute(t, "", "stuck")
	require.Equal(t, cli.StatusFailed, status, errOut)
	status, out, _ = execute(t, "", "stuck", "--database", "us")
	require.Equal(t, cli.StatusFound, status)
	require.NotContains(t, out, "DATABASE", "one is asked as if it were the only one")
	require.Contains(t, out, "oncebox dead list --consumer billing --database us")
}

func TestDatabases_WhatOneHasIsFoundWithoutNamingIt(t *testing.T) {
	_, us := several(t)
	us.finish("order-1")
	status, out, errOut := execute(t, "order-1\n", "claims", "show", "--consumer", "billing")
	require.Equal(t, cli.StatusFailed, status, "one is down, and may have it too")
	require.Regexp(t, `(?m)^us +[0-9a-f-]{36} +billing +completed`, out)
	require.NotContains(t, out+errOut, "no such claim")
}

func TestDatabases_AChangeIsForOne(t *testing.T) {
	eu, us := several(t)
	euLetter, usLetter := eu.bury("1"), us.bury("2")
	status, _, errOut := execute(t, "", "dead", "drop", usLetter, "--why", "test")
	require.Equal(t, cli.StatusWrongUse, status)
	require.Contains(t, errOut, "--database is missing: this command runs on one database; there are: eu, us, down")
	status, _, errOut = execute(t, "", "dead", "drop", usLetter, "--why", "test", "--database", "us")
	require.Zero(t, status, errOut)
	_, out, _ := execute(t, "", "dead", "list")
	require.Contains(t, out, euLetter)
	require.NotContains(t, out, usLetter)
	status, _, errOut = execute(t, "", "dead", "list", "--database", "asia")
	require.Equal(t, cli.StatusWrongUse, status)
	require.Contains(t, errOut, "there are: eu, us, down")
	t.Setenv(cli.DatabasesVariable, "")
	status, _, errOut = execute(t, "", "dead", "list", "--database", "us")
	require.Equal(t, cli.StatusWrongUse, status)
	require.Contains(t, errOut, "--database needs $"+cli.DatabasesVariable)
}

func TestDatabases_AChangeIsNotForOneThatWasMeantOtherwise(t *testing.T) {
	b := setup(t) // sets the variable for one
	t.Setenv(cli.DatabasesVariable, "old="+b.db.DSN)
	_, errOut := b.do(cli.StatusWrongUse, "outbox", "reset", "--split", "--dry-run")
	require.Contains(t, errOut, "$"+cli.DatabasesVariable+" and $"+cli.DSNVariable+" are both set")
	b.do(0, "outbox", "reset", "--split", "--dry-run", "--database", "old")
	t.Setenv(cli.DSNVariable, "")
	b.do(0, "outbox", "reset", "--split", "--dry-run")
}

// Each command that asks all is run here, at once for several.
func TestDatabases_EachCommandThatReadsNamesThem(t *testing.T) {
	eu, us := several(t)
	t.Chdir(t.TempDir())
	for _, one := range []*bed{eu, us} {
		one.finish("1")
		one.bury("2")
	}
	leaves(rootCommand(), func(path string, command *cobra.Command) {
		if command.Flag("database") == nil || command.Flag("why") != nil || path == "bench" || path == "console" {
			return
		}
		args := append(strings.Fields(path), "--json")
		if path == "top" {
			args = append(args, "--once", "--every", "100ms")
		}
		status, out, errOut := execute(t, "", args...)
		if status == cli.StatusWrongUse || out == "" {
			require.Contains(t, command.Use, " ", "%s takes no arguments, and fails: %s", path, errOut)
			return
		}
		require.Equal(t, cli.StatusFailed, status, path)
		var all []struct{ Database, Error string }
		require.NoError(t, json.Unmarshal([]byte(out), &all), "%s: %s", path, out)
		require.Equal(t, "down", all[len(all)-1].Database, path)
		require.NotEmpty(t, all[len(all)-1].Error, path)
		_, out, _ = execute(t, "", append(args[:len(args):len(args)], "--json=false")...)
		require.Contains(t, out, "down", path)
	})
}

func TestOutboxReset_AHalfThatDoesNotKnowItsPromotionIsTold(t *testing.T) {
	b := setup(t)
	_, errOut := b.do(cli.StatusFailed, "outbox", "reset", "--split", "--why", "test")
	require.Contains(t, errOut, "has to be told the time, by --promoted")
	out, _ := b.do(0, "outbox", "reset", "--split", "--dry-run")
	require.Contains(t, out, "left to the old primary")
	b.do(cli.StatusWrongUse, "outbox", "reset", "--promoted", "2026-01-02T15:04:05Z", "--why", "test")
	b.do(cli.StatusWrongUse, "outbox", "reset", "--split", "--promoted", "noon", "--why", "test")
	b.do(0, "outbox", "reset", "--split", "--promoted", "2026-01-02T15:04:05Z", "--why", "test")
	out, _ = b.do(0, "outbox", "audit")
	require.Contains(t, out, "split")
}
