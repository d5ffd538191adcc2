// Package commands puts the command together, for each kind of store.
package commands

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/consumers"
	"github.com/oncebox/oncebox/cmd/internal/erase"
	"github.com/oncebox/oncebox/cmd/internal/keys"
	"github.com/oncebox/oncebox/cmd/internal/reconcile"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/cmd/internal/repair"
	"github.com/oncebox/oncebox/cmd/internal/top"
)

// version returns the module version from the build information.
func version() string {
	if built, ok := debug.ReadBuildInfo(); ok && built.Main.Version != "" {
		return built.Main.Version
	}
	return "(devel)"
}

// Own is what depends on the kind of store.
type Own struct {
	// Variable names the database, and Keeps is what the store has there, such as "tables".
	Variable, Keeps string
	// Doctor and Migrate are the commands of those names. Develop are further ones for that group.
	Doctor, Migrate *cobra.Command
	Develop         []*cobra.Command
	// Refused has the commands that do not apply, such as "dead redrive", each with why, and what to do instead.
	Refused map[string]string
	// Releases means that the store has the role for `dead release`.
	Releases bool
}

// Root returns the command with all its subcommands.
func Root(own Own) *cobra.Command {
	root := &cobra.Command{
		Use: "oncebox", Short: "Message consumers that take effect once",
		Long: "Inspect, clean up and repair oncebox's " + own.Keeps + ". Set " + own.Variable + " to your database.\n\n" +
			"Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.\n" +
			"For shell completion, see `oncebox completion --help`.",
		SilenceUsage: true, SilenceErrors: true, Version: version(), Annotations: map[string]string{cli.VariableNote: own.Variable},
	}
	root.SetVersionTemplate("{{.Version}} for " + cli.StoreName(root) + "\n")
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, one := range commands {
			one.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Look",
		repair.ConsoleCommand(), own.Doctor, repair.StoryCommand(), top.StuckCommand(), top.Command(), repair.TrailCommand())
	group("Repair",
		repair.ClaimsCommand(), consumers.Command(), repair.DeadCommand(), repair.DeferredCommand(), erase.Command(), repair.JobsCommand(),
		repair.OutboxCommand(), reconcile.Command(), repair.RecordsCommand(),
		relay.Command(), repair.ResendCommand(), repair.RestoreCommand(), repair.SagaCommand(), repair.VersionsCommand())
	group("Set up", keys.KeysetCommand(), own.Migrate, repair.SweepCommand())
	group("Develop", append(own.Develop, keys.Command())...)
	root.SetHelpCommandGroupID("Look")
	root.SetCompletionCommandGroupID("Set up")
	for path, why := range own.Refused {
		refuse(find(root, path), why)
	}
	if !own.Releases {
		refuse(find(root, "dead release"), "this store has an outbox: `oncebox dead redrive` lets the intent run again, and sends its message too")
	}
	return root
}

func find(root *cobra.Command, path string) *cobra.Command {
	found, rest, err := root.Find(strings.Fields(path))
	if err != nil || len(rest) > 0 {
		panic("there is no command " + path)
	}
	return found
}

// refuse takes a command and those below it out of the help, and makes them fail whatever their arguments are.
func refuse(command *cobra.Command, why string) {
	command.Hidden, command.DisableFlagParsing, command.Args = true, true, cobra.ArbitraryArgs
	command.RunE = func(*cobra.Command, []string) error {
		return fmt.Errorf("`%s` does not apply: %s", command.CommandPath(), why)
	}
	for _, below := range command.Commands() {
		refuse(below, why)
	}
}

// Main runs root on the backend with the arguments of the process, and ends that with the exit status.
func Main(root *cobra.Command, backend cli.Backend) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // commands print their own diagnostics
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	root.SetOut(os.Stdout)
	status := cli.Run(ctx, root, backend)
	stop()
	os.Exit(status)
}
