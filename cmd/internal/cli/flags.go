package cli

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// watchUse makes commands call began when they start. It rejects unknown commands and invalid flags but, unlike cobra,
// echoes nothing that may be a key.
func watchUse(command *cobra.Command, began func()) {
	for _, below := range command.Commands() {
		watchUse(below, began)
	}
	command.SetFlagErrorFunc(wrongFlag)
	if check := command.Args; check != nil {
		command.Args = func(command *cobra.Command, args []string) error {
			return wrongArguments(command, args, check(command, args))
		}
	}
	if run := command.RunE; run != nil {
		command.RunE = func(command *cobra.Command, args []string) error {
			began()
			return run(command, args)
		}
	} else if command.HasSubCommands() {
		command.DisableFlagsInUseLine = true
		command.Args = cobra.ArbitraryArgs
		command.RunE = func(command *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.Help()
			}
			return wrongCommand(command, args[0])
		}
	}
}

// wrongFlag names the invalid flag. It echoes no value, and an unknown flag only if that is close to a known one:
// anything else may be a key.
func wrongFlag(command *cobra.Command, err error) error {
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok && wrong.GetFlag().Value.Type() == "duration" {
		return WrongUse("--%s does not take this value; it is a length of time, as in 90s, 12h or 30d", wrong.GetFlag().Name)
	} else if ok {
		return WrongUse("--%s does not take this value; see `%s --help`", wrong.GetFlag().Name, command.CommandPath())
	}
	if wrong, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return WrongUse("--%s needs a value", wrong.GetFlag().Name)
	}
	if words := command.Flags().Args(); len(words) > 0 && command.HasSubCommands() { // the flag may be the meant command's
		return wrongCommand(command, words[0])
	}
	if wrong, ok := errors.AsType[*pflag.NotExistError](err); ok {
		dashes, typed := "--", wrong.GetSpecifiedName()
		if short := wrong.GetSpecifiedShortnames(); short != "" {
			dashes = "-"
			typed, _, _ = strings.Cut(short, "=")
		}
		if meant := nearestFlags(command, typed); len(meant) > 0 {
			return WrongUse("there is no flag %q; did you mean %s?", dashes+typed, strings.Join(meant, " or "))
		}
		if dashes == "-" && strings.ContainsAny(command.Use, "<[") && typed == wrong.GetSpecifiedShortnames() {
			return WrongUse("there is no such flag; if it is a name that begins with a dash, put it last, behind --")
		}
	}
	return WrongUse("there is no such flag; see `%s --help`", command.CommandPath())
}

// wrongArguments replaces cobra's error for a wrong number of arguments with the command's usage.
func wrongArguments(command *cobra.Command, args []string, err error) error {
	if err == nil || !strings.Contains(err.Error(), " arg(s), ") {
		return err
	}
	mistake := "there are too many arguments"
	if len(args) == 0 {
		mistake = "an argument is missing"
	}
	return WrongUse("%s; usage: %s", mistake, command.UseLine())
}

// Cobra's errors for groups of flags, which have no type.
var (
	flagsClash   = regexp.MustCompile(`none of the others can be; \[(.+)\] were all set$`)
	flagsMissing = regexp.MustCompile(`^at least one of the flags in the group \[(.+)\] is required$`)
)

// wrongGroup rewords an error about a group of flags. It returns any other as it is.
func wrongGroup(err error) error {
	if found := flagsClash.FindStringSubmatch(err.Error()); found != nil {
		return WrongUse("--%s cannot be combined", strings.ReplaceAll(found[1], " ", " and --"))
	}
	if found := flagsMissing.FindStringSubmatch(err.Error()); found != nil {
		return WrongUse("--%s is required", strings.ReplaceAll(found[1], " ", " or --"))
	}
	return err
}

// plainSwitch hides a flag's method IsBoolFlag, for which pflag lists it as --json[=true|false]. It is parsed as before.
type plainSwitch struct{ pflag.Value }

// tidyHelp makes the help list switches by their name alone, and suggest a command for a topic that it does not know.
func tidyHelp(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(command *cobra.Command) error {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "bool" {
				flag.Value = plainSwitch{flag.Value}
			}
		})
		return usage(command)
	})
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil && help != root {
		help.Args = func(_ *cobra.Command, topic []string) error {
			if found, rest, _ := root.Find(topic); len(rest) > 0 && found.HasSubCommands() {
				return wrongCommand(found, rest[0])
			}
			return nil
		}
	}
}

// NoArguments rejects arguments. Unlike cobra, it does not echo them: they may be keys.
func NoArguments(command *cobra.Command, args []string) error {
	if len(args) > 0 && len(nearestCommands(command, args[0])) > 0 {
		return wrongCommand(command, args[0])
	}
	if len(args) > 0 {
		return WrongUse("takes no arguments; see `%s --help`", command.CommandPath())
	}
	return nil
}

// Lists lets a command that prints a list take the word list, as those do that have it as a subcommand.
func Lists(command *cobra.Command) *cobra.Command {
	command.Args = func(command *cobra.Command, args []string) error {
		if len(args) > 0 && args[0] == "list" {
			args = args[1:]
		}
		return NoArguments(command, args)
	}
	command.ValidArgsFunction = cobra.FixedCompletions([]string{"list"}, cobra.ShellCompDirectiveNoFileComp)
	return command
}

// OneOf reads a flag that is empty or one of some words.
func OneOf[Word ~string](flag, text string, words []Word) (Word, error) {
	word := Word(strings.ReplaceAll(strings.ToLower(text), "-", "_"))
	if word == "" || slices.Contains(words, word) {
		return word, nil
	}
	names := make([]string, len(words))
	for i, one := range words {
		names[i] = string(one)
	}
	return "", WrongUse("--%s must be one of %s", flag, strings.Join(names, ", "))
}

// TimeFlag reads a flag that is empty or a time.
func TimeFlag(flag, text string) (time.Time, error) {
	at, err := time.Parse(time.RFC3339Nano, strings.Replace(strings.ToUpper(text), " ", "T", 1))
	if err != nil && text != "" {
		return at, WrongUse("--%s is not a time with its zone, as in 2026-01-02T15:04:05Z or 2026-01-02T00:00:00+01:00", flag)
	}
	return at, nil
}
