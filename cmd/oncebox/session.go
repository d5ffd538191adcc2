package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

const dsnVariable = "ONCEBOX_POSTGRES_DSN"

// session is a command's state while it is connected to a database.
type session struct {
	page
	store  *postgres.Store
	pool   *pgxpool.Pool
	schema string
	others *readers // of topics to which letters were sent again; nil before
	// renewed are the intents that were sent as new. A second letter of one would repeat its effect once more.
	renewed map[dedup.ClaimID]bool
	// database is its name, when there are several.
	database string
}

// connections is the pool size. Interactive commands do one thing at a time.
const connections = 4

// reads sets up a command that only reads the database.
func reads(command *cobra.Command, run func(ctx context.Context, s *session, args []string) error) *cobra.Command {
	sessionFlags(command)
	command.RunE = func(command *cobra.Command, args []string) error {
		return inSession(command, connections, func(s *session) error { return run(command.Context(), s, args) })
	}
	return asksAll(command)
}

func sessionFlags(command *cobra.Command) {
	schemaFlag(command)
	jsonFlag(command)
}

func schemaFlag(command *cobra.Command) {
	command.Flags().String("schema", migrations.DefaultSchema, "schema of the tables")
}

func schemaOf(command *cobra.Command) migrations.Options {
	schema, _ := command.Flags().GetString("schema")
	return migrations.Options{Schema: schema}
}

// inSession opens the store for a command that has the flags of a session. Tables that are missing
// or out of date are refused.
func inSession(command *cobra.Command, connections int32, use func(*session) error) error {
	return connected(command, connections, func(pool *pgxpool.Pool) error {
		schema, err := migrated(command, pool)
		if err != nil {
			return err
		}
		st, err := postgres.New(pool, postgres.Config{Schema: schema})
		if err != nil {
			return err
		}
		return use(&session{page: pageOf(command), store: st, pool: pool, schema: schema, database: chosen(command).Name})
	})
}

// in puts the schema into a statement.
func (s *session) in(sql string) string {
	return strings.ReplaceAll(sql, "oncebox.", pgx.Identifier{s.schema}.Sanitize()+".")
}

// here adds this session's --database and --schema to a suggested command.
func (s *session) here(command string) string {
	if s.database != "" {
		command += " --database " + s.database
	}
	return commandIn(s.schema, command)
}

func commandIn(schema, command string) string {
	if schema == migrations.DefaultSchema || schema == "" {
		return command
	}
	return command + " --schema " + quoted(schema)
}

// migrated returns the schema, if its tables are up to date.
func migrated(command *cobra.Command, pool *pgxpool.Pool) (schema string, err error) {
	var state migrations.State
	err = pool.AcquireFunc(command.Context(), func(conn *pgxpool.Conn) (err error) {
		state, err = migrations.Status(command.Context(), conn.Conn(), schemaOf(command))
		return err
	})
	switch {
	case err != nil:
		return "", fmt.Errorf("look at schema: %w", err)
	case state.Current == 0:
		return "", fmt.Errorf("schema %s has no tables of oncebox: name that of your services with --schema, or make them with `%s`",
			state.Schema, commandIn(state.Schema, "oncebox migrate up"))
	case !state.Usable():
		return "", fmt.Errorf("schema %s is at migration %d of %d; run `%s`",
			state.Schema, state.Current, state.Latest, commandIn(state.Schema, "oncebox migrate up"))
	}
	return state.Schema, nil
}

// connected calls use with a pool for the chosen database, or for ONCEBOX_POSTGRES_DSN. Errors omit the address.
func connected(command *cobra.Command, connections int32, use func(*pgxpool.Pool) error) (err error) {
	const form = "as in postgres://user@host/database"
	called, dsn := dsnVariable, os.Getenv(dsnVariable)
	one := chosen(command)
	if one.Name != "" {
		called, dsn = one.Name, one.Address
		defer func() { err = one.Withhold(err) }()
	}
	if dsn == "" {
		return errors.New(dsnVariable + " is not set; it names the database, " + form)
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return errors.New(called + " is not the address of a database, " + form)
	}
	config.MaxConns, config.MinConns, config.MinIdleConns = connections, 0, 0
	if config.ConnConfig.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && command.Name() != "bench" { // bench must behave like a service
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // any pooler will do
	}
	if config.ConnConfig.RuntimeParams["application_name"] == "" {
		config.ConnConfig.RuntimeParams["application_name"] = "oncebox"
	}
	if one.Name != "" && config.ConnConfig.ConnectTimeout == 0 {
		config.ConnConfig.ConnectTimeout = reachedWithin
	}
	pool, err := pgxpool.NewWithConfig(command.Context(), config)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", called, err)
	}
	defer pool.Close()
	if err := pool.Ping(command.Context()); err != nil {
		return fmt.Errorf("connect to %s: %w", called, err)
	}
	return use(pool)
}
