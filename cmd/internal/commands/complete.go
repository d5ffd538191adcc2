package commands

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// fixedValues are those that a shell offers for a flag, of whatever command.
func fixedValues() map[string][]string {
	var providers []string
	for _, one := range provider.Profiles() {
		providers = append(providers, one.Name)
	}
	return map[string][]string{
		"about": texts(store.Subjects()), "allow": append(texts(console.Actions()), "all"), "amount-unit": {"major", "minor"},
		"class": texts(triage.Classes()), "detail": {"brief", "full"}, "diagrams": {"all", "none", "auto"}, "expect": {"waits", "dead", "skipped"},
		"forecast": texts(store.Prospects()), "format": {"html", "md"}, "layout": {"single", "folder", "auto"}, "provider": providers,
		"status": {"unknown", "processing", "completed", "failed"},
	}
}

func texts[T ~string](all []T) []string {
	words := make([]string, len(all))
	for i, one := range all {
		words[i] = string(one)
	}
	return words
}

// lister returns names that a store knows.
type lister func(ctx context.Context, s *cli.Session) ([]string, error)

// complete lets a shell offer the values of flags and arguments, for a command and those below it.
func complete(command *cobra.Command, fixed map[string][]string) {
	stored := map[string]lister{"consumer": consumerNames, "release": consumerNames, "saga": consumerNames, "type": typeNames, "topic": topicNames}
	command.Flags().VisitAll(func(flag *pflag.Flag) {
		var offer cobra.CompletionFunc
		switch {
		case fixed[flag.Name] != nil:
			offer = cobra.FixedCompletions(fixed[flag.Name], cobra.ShellCompDirectiveNoFileComp)
		case stored[flag.Name] != nil:
			offer = fromStore(stored[flag.Name])
		case flag.Name == "database":
			offer = databaseNames
		default:
			return
		}
		_ = command.RegisterFlagCompletionFunc(flag.Name, offer) // the flag is there, and has none yet
	})
	for word, names := range map[string]lister{"<consumer>": serviceNames, "<consumer or": consumerNames, "[saga]": consumerNames, "<job>": jobNames} {
		if strings.Contains(command.Use, word) {
			command.ValidArgsFunction = fromStore(names)
		}
	}
	for _, below := range command.Commands() {
		complete(below, fixed)
	}
}

// completeWithin is as long as a person waits for a key to answer.
const completeWithin = 2 * time.Second

// fromStore offers nothing if the store does not answer. Of several databases it asks the first, unless one is chosen.
func fromStore(names lister) cobra.CompletionFunc {
	return func(command *cobra.Command, _ []string, _ string) (found []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(command.Root().Context(), completeWithin)
		defer cancel()
		command.SetContext(ctx)
		if all, _ := cli.Listed(command); len(all) > 0 {
			command = cli.On(ctx, command, all[0])
		}
		_ = cli.InSession(command, func(s *cli.Session, _ store.Watched) (err error) {
			found, err = names(ctx, s)
			return err
		})
		slices.Sort(found)
		isUnsafe := func(name string) bool {
			return name == "" || name != cli.Printable(name) || name != triage.Quoted(name)
		} // a shell may expand it
		return slices.DeleteFunc(slices.Compact(found), isUnsafe), cobra.ShellCompDirectiveNoFileComp
	}
}

// consumerNames has sagas too, which a store does not tell apart.
func consumerNames(ctx context.Context, s *cli.Session) ([]string, error) {
	contracts, err := triage.ContractsOf(ctx, s.Roles())
	if err != nil {
		return nil, err
	}
	whole, err := s.Roles().Watched.Overview(ctx)
	names := slices.Collect(maps.Keys(contracts))
	for _, one := range whole.Consumers {
		names = append(names, one.Name)
	}
	return names, err
}

// serviceNames are those of the consumers that have a contract.
func serviceNames(ctx context.Context, s *cli.Session) ([]string, error) {
	contracts, err := triage.ContractsOf(ctx, s.Roles())
	return slices.Collect(maps.Keys(contracts)), err
}

func typeNames(ctx context.Context, s *cli.Session) (names []string, _ error) {
	contracts, err := triage.ContractsOf(ctx, s.Roles())
	for consumer := range contracts {
		names = append(names, contracts.Types(consumer)...)
	}
	return names, err
}

func topicNames(ctx context.Context, s *cli.Session) (names []string, _ error) {
	contracts, err := triage.ContractsOf(ctx, s.Roles())
	for _, one := range contracts {
		names = append(names, one.Last().Topic)
	}
	return names, err
}

func jobNames(ctx context.Context, s *cli.Session) (names []string, _ error) {
	reports, err := triage.ReportsOf(ctx, s.Roles(), "", store.ReportsCurrent)
	for _, one := range triage.JobsOf(time.Now(), reports) {
		names = append(names, one.Name)
	}
	return names, err
}

func databaseNames(command *cobra.Command, _ []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	all, _ := cli.Listed(command) // a wrong list has no names
	for _, one := range all {
		names = append(names, one.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
