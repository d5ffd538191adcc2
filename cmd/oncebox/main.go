// Command oncebox inspects and repairs the state of consumers, the outbox and sagas in the database. It also creates
// and sweeps the tables, computes claim IDs, and generates the keys that encrypt stored answers.
//
// To keep secrets off the command line, it reads the connection string from ONCEBOX_POSTGRES_DSN, the keys from
// ONCEBOX_ANSWER_KEYS, and broker addresses from variables such as ONCEBOX_NATS_URL. Repair commands record the
// operator and the reason in the audit trail, and change nothing with --dry-run.
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
//
// This package has the commands that need Postgres itself, and database.go opens it for the others. Those are in
// cmd/internal, and take roles of package store; start with package cli.
package main

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design/designer"
	"github.com/oncebox/oncebox/cmd/internal/erase"
	"github.com/oncebox/oncebox/cmd/internal/keys"
	"github.com/oncebox/oncebox/cmd/internal/reconcile"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/cmd/internal/repair"
	"github.com/oncebox/oncebox/cmd/internal/top"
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
	root := rootCommand()
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	return cli.Run(ctx, root, openPostgres)
}

// version returns the module version from the build information.
func version() string {
	if built, ok := debug.ReadBuildInfo(); ok && built.Main.Version != "" {
		return built.Main.Version
	}
	return "(devel)"
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use: "oncebox", Short: "Message consumers that take effect once",
		Long: "Inspect, clean up and repair oncebox's tables. Set " + cli.DSNVariable + " to your database.\n\n" +
			"Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.\n" +
			"For shell completion, see `oncebox completion --help`.",
		SilenceUsage: true, SilenceErrors: true, Version: version(),
	}
	root.SetVersionTemplate("{{.Version}}\n")
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, one := range commands {
			one.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Look",
		repair.ConsoleCommand(), doctorCommand(), repair.StoryCommand(), top.StuckCommand(), top.Command(), repair.TrailCommand())
	group("Repair",
		repair.ClaimsCommand(), repair.DeadCommand(), repair.DeferredCommand(), erase.Command(), repair.JobsCommand(),
		repair.OutboxCommand(), reconcile.Command(), repair.RecordsCommand(),
		relay.Command(), repair.ResendCommand(), repair.SagaCommand())
	group("Set up", keys.KeysetCommand(), migrateCommand(), repair.SweepCommand())
	group("Develop", benchCommand(), designer.Command(factsOfDatabase), keys.Command())
	root.SetHelpCommandGroupID("Look")
	root.SetCompletionCommandGroupID("Set up")
	return root
}
