package consumertest_test

import (
	"bytes"
	"context"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/migrations"
)

func TestPostgres_EachTestHasItsOwnCopy(t *testing.T) {
	t.Parallel()
	var prepared atomic.Int64
	var left *pgxpool.Pool
	prepare := func(ctx context.Context, conn *pgx.Conn) (err error) {
		prepared.Add(1)
		if left, err = pgxpool.New(ctx, conn.Config().ConnString()); err != nil { // as a tool for migrations may
			return err
		}
		_, err = left.Exec(ctx, `CREATE TABLE invoice (order_id text)`)
		return err
	}
	t.Cleanup(func() { left.Close() })
	names := make(chan string, 3)
	t.Run("tests", func(t *testing.T) {
		for range cap(names) {
			t.Run("test", func(t *testing.T) {
				t.Parallel()
				db := consumertest.Postgres(t, prepare)
				_, err := db.Pool.Exec(t.Context(), `INSERT INTO invoice VALUES ('o1')`)
				require.NoError(t, err)
				require.Len(t, db.Rows(`SELECT * FROM invoice`)(), 1)
				names <- db.Pool.Config().ConnConfig.Database
			})
		}
	})
	require.EqualValues(t, 1, prepared.Load())
	for range cap(names) {
		require.False(t, exists(t, <-names), "it is dropped")
	}
}

func TestPostgres_FunctionsThatCatchVariablesHaveTheirOwnTemplate(t *testing.T) {
	t.Parallel()
	with := func(table string) func(ctx context.Context, conn *pgx.Conn) error {
		return func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `CREATE TABLE `+table+` ()`)
			return err
		}
	}
	for _, table := range []string{"one", "other"} {
		require.Empty(t, consumertest.Postgres(t, with(table)).Rows(`SELECT FROM `+table)())
	}
}

func TestPostgres_MigrationsOfTheServiceMayMakeTheTablesOfOncebox(t *testing.T) {
	t.Parallel()
	db := consumertest.Postgres(t, func(ctx context.Context, conn *pgx.Conn) error {
		var printed bytes.Buffer
		if err := migrations.Print(&printed, migrations.Options{}); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, printed.String()+`; SET search_path = ''`)
		return err
	})
	h := consumertest.New(t, db.Store, billing(), func(*message.Message) error { return nil })
	require.True(t, h.Deliver(placed("o1", 1)()).Acked)
}

func exists(t *testing.T, database string) (found bool) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), os.Getenv(consumertest.DSNVariable))
	require.NoError(t, err)
	defer conn.Close(context.Background())
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)`, database).Scan(&found))
	return found
}

// TestPostgres_InAProgram is what the tests below run in a process of its own.
func TestPostgres_InAProgram(t *testing.T) {
	db := consumertest.Postgres(t, createTables)
	if os.Getenv("CONSUMERTEST_DIE") != "" {
		os.Stdout.WriteString("database " + db.Pool.Config().ConnConfig.Database + "\n")
		os.Exit(7)
	}
}

// program runs a test program that has one test on Postgres.
func program(t *testing.T, env ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	run := exec.CommandContext(ctx, os.Args[0], "-test.v", "-test.run=^TestPostgres_InAProgram$")
	run.Env = append(os.Environ(), env...)
	printed, _ := run.CombinedOutput() // it may fail, as is wanted
	return string(printed)
}

func TestPostgres_WhatDeadProgramsHaveLeftIsDropped(t *testing.T) {
	t.Parallel()
	living := consumertest.Postgres(t, createTables).Pool.Config().ConnConfig.Database
	_, dead, _ := strings.Cut(program(t, "CONSUMERTEST_DIE=1"), "database ")
	dead = strings.TrimSpace(dead)
	template := dead[:strings.LastIndex(dead, "_")] + "_1"
	require.NotEqual(t, dead, template)
	require.Eventually(t, func() bool { // the server may not have noticed yet
		require.Contains(t, program(t), "--- PASS")
		return !exists(t, dead) && !exists(t, template)
	}, time.Minute, time.Millisecond)
	require.True(t, exists(t, living))
}

func TestPostgres_SaysWhatItNeeds(t *testing.T) {
	t.Parallel()
	require.Contains(t, program(t, consumertest.DSNVariable+"="), "there is no Postgres to test on: set ONCEBOX_POSTGRES_DSN to the address of a server")
	require.Contains(t, program(t, consumertest.DSNVariable+"="+as(t, "consumertest_plain", "")),
		"permission denied to create database (SQLSTATE 42501). Each test has a database of its own: let the role make them (ALTER ROLE … CREATEDB)")
	require.Contains(t, program(t, consumertest.DSNVariable+"="+as(t, "consumertest_creator", "CREATEDB")), "--- PASS", "it needs no more")
}

// as makes a role for the test, and returns the server's address for it, as for a pool.
func as(t *testing.T, role, rights string) string {
	t.Helper()
	dsn := os.Getenv(consumertest.DSNVariable)
	role += "_" + strconv.Itoa(os.Getpid())
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `CREATE ROLE `+role+` `+rights)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx := context.Background()
		defer conn.Close(ctx)
		rows, err := conn.Query(ctx, `SELECT datname FROM pg_database WHERE datdba = $1::regrole`, role) // which its program has left
		require.NoError(t, err)
		left, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		for _, name := range left {
			_, err = conn.Exec(ctx, `DROP DATABASE IF EXISTS `+name)
			require.NoError(t, err)
		}
		_, err = conn.Exec(ctx, `DROP ROLE `+role)
		require.NoError(t, err)
	})
	if !strings.Contains(dsn, "://") {
		return dsn + " pool_max_conns=4 role=" + role
	}
	parsed, err := url.Parse(dsn)
	require.NoError(t, err)
	query := parsed.Query()
	query.Set("pool_max_conns", "4")
	query.Set("role", role)
	parsed.RawQuery = query.Encode()
	return parsed.String()
}
