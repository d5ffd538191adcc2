package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func migrateGrantsCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "grants --role ROLE", Short: "Print the GRANT statements that a role needs",
		Long: `Print the minimal GRANT statements for a role. Run them as the owner of the tables. --for takes:

  service   handles messages, calls and sagas, appends to the outbox, and serves metrics and probes
  relay     publishes the outbox
  sweeper   deletes expired rows
  reader    only reads, as ` + "`oncebox doctor` and `oncebox top`" + ` do
  operator  reads and repairs
  migrator  creates the tables in an existing schema; must own the tables of earlier migrations`,
		Example: "  oncebox migrate grants --role billing\n  oncebox migrate grants --role watcher --for reader",
		Args:    noArguments,
		RunE:    migrateGrants,
	}
	command.Flags().String("role", "", "exact name of the role; case and quotes are part of it")
	command.Flags().StringSlice("for", []string{string(store.UseService), string(store.UseRelay), string(store.UseSweeper)}, "uses of the role, separated by commas")
	return command
}

func migrateGrants(command *cobra.Command, _ []string) error {
	role, _ := command.Flags().GetString("role")
	if role == "" {
		return wrongUse("--role is missing: name the role that the program logs in as")
	}
	names, _ := command.Flags().GetStringSlice("for")
	uses := make([]store.Use, len(names))
	for i, name := range names {
		uses[i] = store.Use(strings.TrimSpace(name))
	}
	grants, err := postgres.Grants(schemaOf(command).Schema, role, uses...)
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
