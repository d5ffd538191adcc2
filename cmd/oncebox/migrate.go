package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func migrateCommand() *cobra.Command {
	migrate := &cobra.Command{Use: "migrate", Short: "Create and upgrade the tables"}
	up := &cobra.Command{Use: "up", Short: "Run the pending migrations", Args: cli.NoArguments, RunE: migrateUp}
	status := &cobra.Command{
		Use: "status", Short: "Show the schema version; exit status 3 if migrations are pending", Args: cli.NoArguments, RunE: migrateStatus,
	}
	sql := &cobra.Command{Use: "print", Short: "Print the SQL of all migrations", Args: cli.NoArguments, RunE: migratePrint}
	grants := migrateGrantsCommand()
	for _, command := range []*cobra.Command{up, status, sql, grants} {
		cli.SchemaFlag(command)
	}
	cli.JSONFlag(up)
	cli.JSONFlag(status)
	cli.AsksAll(up)
	cli.AsksAll(status)
	migrate.AddCommand(up, status, sql, grants)
	return migrate
}

func migrateUp(command *cobra.Command, _ []string) error {
	return connected(command, 2, func(pool *pgxpool.Pool) error {
		ctx, options := command.Context(), cli.SchemaOf(command)
		options.OnWait = func(error) {
			cli.PageOf(command).Note("other sessions hold locks on the tables; waiting for them, then retrying")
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
		return cli.PageOf(command).Print(state, text)
	})
}

func migrateStatus(command *cobra.Command, _ []string) error {
	return onConnection(command, func(ctx context.Context, conn *pgx.Conn) error {
		state, err := migrations.Status(ctx, conn, cli.SchemaOf(command))
		if err != nil {
			return err
		}
		err = cli.PageOf(command).Print(state, fmt.Sprintf("schema %s: at %d of %d", state.Schema, state.Current, state.Latest))
		if err == nil && state.Pending() {
			return cli.Found("migrations are pending; run `%s`", cli.CommandIn(state.Schema, "oncebox migrate up"))
		}
		return err
	})
}

func migratePrint(command *cobra.Command, _ []string) error {
	return migrations.Print(command.OutOrStdout(), cli.SchemaOf(command))
}

// onConnection calls use with one connection. The tables need not exist.
func onConnection(command *cobra.Command, use func(context.Context, *pgx.Conn) error) error {
	return connected(command, 1, func(pool *pgxpool.Pool) error {
		conn, err := pool.Acquire(command.Context())
		if err != nil {
			return fmt.Errorf("connect to %s: %w", cli.DSNVariable, err)
		}
		defer conn.Release()
		return use(command.Context(), conn.Conn())
	})
}

func migrateGrantsCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "grants --role ROLE", Short: "Print the GRANT statements that a role needs",
		Long: `Print the minimal GRANT statements for a role. Run them as the owner of the tables. --for takes:

  service   handles messages, calls and sagas, appends to the outbox, and serves metrics and probes
  relay     publishes the outbox
  sweeper   deletes expired rows
  reader    only reads, as ` + "`oncebox doctor` and `oncebox top`" + ` do
  operator  reads and repairs
  eraser    erases personal data, and deletes old messages, dead letters and entries of the trail
  migrator  creates the tables in an existing schema; must own the tables of earlier migrations`,
		Example: "  oncebox migrate grants --role billing\n  oncebox migrate grants --role watcher --for reader",
		Args:    cli.NoArguments,
		RunE:    migrateGrants,
	}
	command.Flags().String("role", "", "exact name of the role; case and quotes are part of it")
	command.Flags().StringSlice("for", []string{string(store.UseService), string(store.UseRelay), string(store.UseSweeper)}, "uses of the role, separated by commas")
	uses := []string{"service", "relay", "sweeper", "reader", "operator", "eraser", "migrator"}
	_ = command.RegisterFlagCompletionFunc("for", cobra.FixedCompletions(uses, cobra.ShellCompDirectiveNoFileComp)) // the flag is there
	return command
}

func migrateGrants(command *cobra.Command, _ []string) error {
	role, _ := command.Flags().GetString("role")
	if role == "" {
		return cli.WrongUse("--role is missing: name the role that the program logs in as")
	}
	names, _ := command.Flags().GetStringSlice("for")
	uses := make([]store.Use, len(names))
	for i, name := range names {
		uses[i] = store.Use(strings.TrimSpace(name))
	}
	grants, err := postgres.Grants(cli.SchemaOf(command).Schema, role, uses...)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(command.OutOrStdout(), strings.Join(grants, "\n"))
	return err
}

// passOn runs the migrations, then grants privileges on the new tables to the roles that lacked none before. It
// returns those roles.
func passOn(ctx context.Context, pool *pgxpool.Pool, st *postgres.Store, schema string, up func() error) (roles []string, err error) {
	before, err := st.Ungranted(ctx)
	if err != nil {
		return nil, err
	}
	if err := up(); err != nil {
		return nil, err
	}
	after, err := st.Ungranted(ctx)
	if err != nil {
		return nil, err
	}
	for _, one := range after {
		if slices.ContainsFunc(before, func(other store.Ungranted) bool { return other.Role == one.Role }) {
			continue
		}
		grants, err := postgres.Grants(schema, one.Role, one.Uses...)
		if err != nil {
			return nil, err
		}
		if _, err := pool.Exec(ctx, strings.Join(grants, "\n")); err != nil {
			return nil, fmt.Errorf("tables are up to date; grant role %s its rights on them: %w", one.Role, err)
		}
		roles = append(roles, one.Role)
	}
	return roles, nil
}
