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

func versionCommand() *cobra.Command {
	command := &cobra.Command{Use: "version", Short: "Print the number of this release", Args: cli.NoArguments, RunE: func(command *cobra.Command, _ []string) error {
		store := cli.StoreName(command.Root())
		return cli.PageOf(command).Print(map[string]string{"version": version(), "store": store}, version()+" for "+store)
	}}
	cli.JSONFlag(command)
	return command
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
		Long: "Set " + own.Variable + " to the database with oncebox's " + own.Keeps + ". `oncebox COMMAND --help` says more.\n" +
			"`oncebox completion --help` sets your shell up, and `oncebox version` names this release.\n" +
			"Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.",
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
	group("Every day",
		repair.ConsoleCommand(), consumers.Command(), repair.DeadCommand(), repair.DeferredCommand(), own.Doctor, top.ListsJobs(repair.JobsCommand()),
		repair.StoryCommand(), cli.Lists(top.StuckCommand()), top.Command())
	group("When stuck or an alert sends you",
		repair.OutboxCommand(), reconcile.Command(), repair.RecordsCommand(), repair.SagaCommand(), cli.Lists(repair.TrailCommand()))
	group("Rare repairs",
		repair.ClaimsCommand(), erase.Command(), relay.Command(), repair.ResendCommand(), repair.RestoreCommand(), repair.SweepCommand(), repair.VersionsCommand())
	group("Set up and develop", append(own.Develop, keys.Command(), keys.KeysetCommand(), own.Migrate, versionCommand())...)
	root.SetHelpCommandGroupID("Set up and develop")
	root.SetCompletionCommandGroupID("Set up and develop")
	root.SetHelpTemplate(rootHelp)
	addExamples(root)
	takeDays(root)
	complete(root, fixedValues())
	for path, why := range own.Refused {
		refuse(find(root, path), why)
	}
	if !own.Releases {
		refuse(find(root, "dead release"), "this store has an outbox: `oncebox dead redrive` lets the intent run again, and sends its message too")
	}
	return root
}

func takeDays(command *cobra.Command) {
	cli.TakeDays(command.Flags())
	for _, below := range command.Commands() {
		takeDays(below)
	}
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
