package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Exit statuses; see the package comment.
const (
	statusFailed   = 1
	statusWrongUse = 2
	statusFound    = 3
)

// statusError is an error that decides the exit status.
type statusError struct {
	status int
	error
}

func (e *statusError) Unwrap() error { return e.error }

// wrongUse is an error about flags or arguments. It must not repeat what may be a key.
func wrongUse(format string, args ...any) error {
	return &statusError{statusWrongUse, fmt.Errorf(format, args...)}
}

// found returns an error with exit status 3: something needs attention.
func found(format string, args ...any) error {
	return &statusError{statusFound, fmt.Errorf(format, args...)}
}

// statusOf returns the exit status for err. If the command has not begun, err is cobra's rejection of flags or
// arguments.
func statusOf(err error, began bool) int {
	if decided, ok := errors.AsType[*statusError](err); ok {
		return decided.status
	}
	if !began {
		return statusWrongUse
	}
	return statusFailed
}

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
		command.DisableFlagsInUseLine, command.SuggestionsMinimumDistance = true, 2
		command.Args = cobra.ArbitraryArgs
		command.RunE = func(command *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.Help()
			}
			if meant := command.SuggestionsFor(args[0]); len(meant) > 0 {
				return wrongUse("no such command; did you mean %s?", strings.Join(meant, " or "))
			}
			return wrongUse("no such command; see `%s --help`", command.CommandPath())
		}
	}
}

// wrongFlag names the invalid flag. It echoes neither values nor unknown flags, which may be keys.
func wrongFlag(command *cobra.Command, err error) error {
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return wrongUse("--%s does not take this value; see `%s --help`", wrong.GetFlag().Name, command.CommandPath())
	}
	if wrong, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return wrongUse("--%s needs a value", wrong.GetFlag().Name)
	}
	return wrongUse("there is no such flag; see `%s --help`", command.CommandPath())
}

// noArguments rejects arguments. Unlike cobra, it does not echo them: they may be keys.
func noArguments(command *cobra.Command, args []string) error {
	if len(args) > 0 {
		return wrongUse("takes no arguments; see `%s --help`", command.CommandPath())
	}
	return nil
}
