// Command oncebox is the command for operators of a store on MongoDB. It has the commands of cmd/oncebox, except bench,
// and reads the address of the database from ONCEBOX_MONGODB_URL, as in mongodb://localhost/shop. It is a module of its
// own, so that the other links no driver of MongoDB.
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/commands"
	"github.com/oncebox/oncebox/cmd/internal/design/designer"
	"github.com/oncebox/oncebox/cmd/internal/examine"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // commands print their own diagnostics
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

// run returns the exit status.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	root := commands.Root(commands.Own{
		Variable: cli.MongoVariable, Keeps: "collections", Doctor: examine.Command(examineStore), Migrate: migrateCommand(),
		Develop: []*cobra.Command{designer.Command(nil)},
	})
	hideSchema(root)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	return cli.Run(ctx, root, openMongo)
}

// hideSchema takes a flag for Postgres out of the help.
func hideSchema(command *cobra.Command) {
	_ = command.Flags().MarkHidden("schema") // some have none
	for _, below := range command.Commands() {
		hideSchema(below)
	}
}

type layoutView struct {
	Database string `json:"database"`
	Prepared bool   `json:"prepared"`
}

func migrateCommand() *cobra.Command {
	migrate := &cobra.Command{Use: "migrate", Short: "Create the collections"}
	add := func(use, short string, run func(*mongodb.Store, context.Context) error) {
		command := &cobra.Command{Use: use, Short: short, Args: cli.NoArguments, RunE: func(command *cobra.Command, _ []string) error {
			return connected(command, func(st *mongodb.Store) error {
				name, err := st.Database().Name(), run(st, command.Context())
				switch {
				case errors.Is(err, store.ErrNoTables):
					return errors.Join(cli.PageOf(command).Print(layoutView{name, false}, "database "+name+": is not prepared"), cli.Found("run `oncebox migrate up`"))
				case err != nil:
					return err
				}
				return cli.PageOf(command).Print(layoutView{name, true}, "database "+name+": is prepared")
			})
		}}
		cli.JSONFlag(command)
		migrate.AddCommand(cli.AsksAll(command))
	}
	add("up", "Create the collections and their indexes", (*mongodb.Store).Prepare)
	add("status", "Check the collections; exit status 3 if they are missing", func(st *mongodb.Store, ctx context.Context) error {
		return st.Check(ctx, store.UseReader)
	})
	return migrate
}
