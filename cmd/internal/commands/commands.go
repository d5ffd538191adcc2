// Package commands puts the command together, for each kind of store.
package commands

import (
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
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
	root.SetVersionTemplate("{{.Version}}\n")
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
		repair.ClaimsCommand(), repair.DeadCommand(), repair.DeferredCommand(), erase.Command(), repair.JobsCommand(),
		repair.OutboxCommand(), reconcile.Command(), repair.RecordsCommand(),
		relay.Command(), repair.ResendCommand(), repair.SagaCommand())
	group("Set up", keys.KeysetCommand(), own.Migrate, repair.SweepCommand())
	group("Develop", append(own.Develop, keys.Command())...)
	root.SetHelpCommandGroupID("Look")
	root.SetCompletionCommandGroupID("Set up")
	return root
}
