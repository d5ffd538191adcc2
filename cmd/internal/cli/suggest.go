package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncebox/oncebox/internal/text/spelling"
)

// wrongCommand is the error for a word that is none of a command's subcommands. It echoes the word only if that
// is close to a command's name, and so is not a key.
func wrongCommand(command *cobra.Command, typed string) error {
	meant := nearestCommands(command, typed)
	if len(meant) == 0 {
		meant = commandsCalled(command.Root(), typed)
	}
	if len(meant) == 0 {
		return WrongUse("no such command; see `%s --help`", command.CommandPath())
	}
	return WrongUse("there is no command %q; did you mean %s?", typed, strings.Join(meant, " or "))
}

func nearestCommands(command *cobra.Command, typed string) []string {
	var names []string
	for _, below := range command.Commands() {
		if below.IsAvailableCommand() {
			names = append(names, below.Name())
		}
	}
	return nearest(typed, names)
}

// commandsCalled returns the whole commands of this name, at any depth.
func commandsCalled(command *cobra.Command, name string) (paths []string) {
	for _, below := range command.Commands() {
		if below.Name() == name {
			paths = append(paths, "`"+below.CommandPath()+"`")
		}
		paths = append(paths, commandsCalled(below, name)...)
	}
	return paths
}

func nearestFlags(command *cobra.Command, typed string) []string {
	var names []string
	command.Flags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	meant := nearest(typed, names)
	for i, name := range meant {
		meant[i] = "--" + name
	}
	return meant
}

// nearest returns the names that the fewest edits make of typed, if two suffice. A name that begins with typed is one
// edit away.
func nearest(typed string, names []string) (meant []string) {
	typed = strings.ToLower(typed)
	least := 2
	for _, name := range names {
		distance := spelling.Distance(typed, name)
		if strings.HasPrefix(name, typed) {
			distance = min(distance, 1)
		} else if distance >= min(len(typed), len(name)) { // nothing of the word is left
			continue
		}
		switch {
		case distance < least:
			least, meant = distance, []string{name}
		case distance == least:
			meant = append(meant, name)
		}
	}
	return meant
}
