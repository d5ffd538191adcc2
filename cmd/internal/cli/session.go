package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store"
)

// DSNVariable names the database, unless there are several.
const DSNVariable = "ONCEBOX_POSTGRES_DSN"

// MongoVariable is the same for the command on MongoDB.
const MongoVariable = "ONCEBOX_MONGODB_URL"

// Variable returns the one of these that the running command reads.
func Variable(command *cobra.Command) string {
	return cmp.Or(command.Root().Annotations[VariableNote], DSNVariable)
}

// VariableNote is the annotation of the root command that [Variable] returns.
const VariableNote = "variable"

// Opened is a store that is open.
type Opened struct {
	// Store has the roles that its backend offers. Commands ask for theirs by [Role].
	Store store.Base
	// Schema is the schema of its tables, for suggested commands. It may be empty.
	Schema string
	// Name is what the server calls the database. It may be empty.
	Name string
}

// Backend opens the store that a command works on, calls use, and closes it. Of several databases it opens the one
// that is [Chosen]. It is called concurrently.
type Backend func(command *cobra.Command, use func(Opened) error) error

type backendKey struct{}

// Session is a command's state while it is connected to a database.
type Session struct {
	Page
	opened  Opened
	roles   *roles.Store
	command *cobra.Command
	// Database is its name, when there are several.
	Database string
}

// Roles returns what the store can do.
func (s *Session) Roles() *roles.Store { return s.roles }

// Schema returns the schema of the store's tables.
func (s *Session) Schema() string { return s.opened.Schema }

// Name returns the name of the database: that among several, or else the server's.
func (s *Session) Name() string { return cmp.Or(s.Database, s.opened.Name) }

// Others opens each other database of $ONCEBOX_DATABASES in turn. The error names the one that has failed.
func (s *Session) Others(ctx context.Context, visit func(*roles.Store) error) error {
	if s.Database == "" {
		return nil
	}
	all, err := shards.Environment(DatabasesVariable)(ctx)
	for _, one := range all {
		if one.Name == s.Database {
			continue
		}
		if err := InSession(On(ctx, s.command, one), func(other *Session, _ store.Base) error { return visit(other.roles) }); err != nil {
			return fmt.Errorf("database %s: %w", one.Name, err)
		}
	}
	return err
}

// Reads sets up a command that only reads the database, with the roles R of its store.
func Reads[R any](command *cobra.Command, run func(ctx context.Context, s *Session, st R, args []string) error) *cobra.Command {
	SessionFlags(command)
	command.RunE = func(command *cobra.Command, args []string) error {
		return InSession(command, func(s *Session, st R) error { return run(command.Context(), s, st, args) })
	}
	return AsksAll(command)
}

// SessionFlags adds --schema and --json.
func SessionFlags(command *cobra.Command) {
	SchemaFlag(command)
	JSONFlag(command)
}

// SchemaFlag adds --schema.
func SchemaFlag(command *cobra.Command) {
	command.Flags().String("schema", migrations.DefaultSchema, "schema of the tables")
}

// SchemaOf reads --schema.
func SchemaOf(command *cobra.Command) migrations.Options {
	schema, _ := command.Flags().GetString("schema")
	return migrations.Options{Schema: schema}
}

// InSession opens the store for a command that has the flags of a session. A store without the roles R is refused.
func InSession[R any](command *cobra.Command, use func(s *Session, st R) error) error {
	open := command.Context().Value(backendKey{}).(Backend)
	return open(command, func(opened Opened) error {
		s := &Session{Page: PageOf(command), opened: opened, command: command, roles: roles.Of(opened.Store), Database: Chosen(command).Name}
		st, err := Role[R](s)
		if err != nil {
			return err
		}
		return use(s, st)
	})
}
