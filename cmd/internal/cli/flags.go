package cli

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// watchUse makes commands call began when they start. It rejects unknown commands and invalid flags but, unlike cobra,
// does not echo them.
func watchUse(command *cobra.Command, began func()) {
	for _, below := range command.Commands() {
		watchUse(below, began)
	}
	command.SetFlagErrorFunc(wrongFlag)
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

// wrongFlag names the invalid flag. It echoes neither values nor unknown flags, which may be keys.
func wrongFlag(command *cobra.Command, err error) error {
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return WrongUse("--%s does not take this value; see `%s --help`", wrong.GetFlag().Name, command.CommandPath())
	}
	if wrong, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return WrongUse("--%s needs a value", wrong.GetFlag().Name)
	}
	if words := command.Flags().Args(); len(words) > 0 && command.HasSubCommands() { // the flag may be the meant command's
		return wrongCommand(command, words[0])
	}
	if wrong, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if meant := nearestFlags(command, cmp.Or(wrong.GetSpecifiedShortnames(), wrong.GetSpecifiedName())); len(meant) > 0 {
			return WrongUse("there is no such flag; did you mean %s?", strings.Join(meant, " or "))
		}
	}
	return WrongUse("there is no such flag; see `%s --help`", command.CommandPath())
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
	return "", WrongUse("--%s is none of %s", flag, strings.Join(names, ", "))
}

// TimeFlag reads a flag that is empty or a time.
func TimeFlag(flag, text string) (time.Time, error) {
	at, err := time.Parse(time.RFC3339Nano, strings.Replace(strings.ToUpper(text), " ", "T", 1))
	if err != nil && text != "" {
		return at, WrongUse("--%s is no time with its zone, as in 2026-01-02T15:04:05Z or 2026-01-02T00:00:00+01:00", flag)
	}
	return at, nil
}
