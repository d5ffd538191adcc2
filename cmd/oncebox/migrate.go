package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

func migrateCommand() *cobra.Command {
	migrate := &cobra.Command{Use: "migrate", Short: "Create and upgrade the tables"}
	up := &cobra.Command{Use: "up", Short: "Run the pending migrations", Args: noArguments, RunE: migrateUp}
	status := &cobra.Command{
		Use: "status", Short: "Show the schema version; exit status 3 if migrations are pending", Args: noArguments, RunE: migrateStatus,
	}
	sql := &cobra.Command{Use: "print", Short: "Print the SQL of all migrations", Args: noArguments, RunE: migratePrint}
	grants := migrateGrantsCommand()
	for _, command := range []*cobra.Command{up, status, sql, grants} {
		schemaFlag(command)
	}
	jsonFlag(up)
	jsonFlag(status)
	asksAll(up)
	asksAll(status)
	migrate.AddCommand(up, status, sql, grants)
	return migrate
}

func migrateUp(command *cobra.Command, _ []string) error {
	return connected(command, 2, func(pool *pgxpool.Pool) error {
		ctx, options := command.Context(), schemaOf(command)
		options.OnWait = func(error) {
			pageOf(command).note("other sessions hold locks on the tables; waiting for them, then retrying")
		}
		st, err := postgres.New(pool, postgres.Config{Schema: options.Schema})
		if err != nil {
			return err
		}
		var state migrations.State
		up := func() error {
			return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) (err error) {
				if state, err = migrations.Status(ctx, conn.Conn(), options); err != nil {
					return err
				}
				return migrations.Up(ctx, conn.Conn(), options)
			})
		}
		roles, err := passOn(ctx, pool, st, options.Schema, up)
		if err != nil {
			return err
		}
		text := fmt.Sprintf("schema %s: from %d to %d", state.Schema, state.Current, state.Latest)
		for _, role := range roles {
			text += fmt.Sprintf("\nrole %s: has the rights on what is new", role)
		}
		state.Current = state.Latest
		return pageOf(command).print(state, text)
	})
}

func migrateStatus(command *cobra.Command, _ []string) error {
	return onConnection(command, func(ctx context.Context, conn *pgx.Conn) error {
		state, err := migrations.Status(ctx, conn, schemaOf(command))
		if err != nil {
			return err
		}
		err = pageOf(command).print(state, fmt.Sprintf("schema %s: at %d of %d", state.Schema, state.Current, state.Latest))
		if err == nil && state.Pending() {
			return found("migrations are pending; run `%s`", commandIn(state.Schema, "oncebox migrate up"))
		}
		return err
	})
}

func migratePrint(command *cobra.Command, _ []string) error {
	return migrations.Print(command.OutOrStdout(), schemaOf(command))
}

// onConnection calls use with one connection. The tables need not exist.
func onConnection(command *cobra.Command, use func(context.Context, *pgx.Conn) error) error {
	return connected(command, 1, func(pool *pgxpool.Pool) error {
		conn, err := pool.Acquire(command.Context())
		if err != nil {
			return fmt.Errorf("connect to %s: %w", dsnVariable, err)
		}
		defer conn.Release()
		return use(command.Context(), conn.Conn())
	})
}
