package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/roles"
)

// Exit statuses, besides 0 for success.
const (
	StatusFailed   = 1
	StatusWrongUse = 2
	StatusFound    = 3
)

// Run executes root on the backend, prints its error, and returns the exit status.
func Run(ctx context.Context, root *cobra.Command, backend Backend) int {
	began := false
	watchUse(root, func() { began = true })
	tidyHelp(root)
	err := root.ExecuteContext(context.WithValue(ctx, backendKey{}, backend))
	if err == nil {
		return 0
	}
	if !began {
		err = wrongGroup(err)
	}
	PageOf(root).Note("oncebox: %v", err)
	return statusOf(err, began)
}

// statusError is an error that decides the exit status.
type statusError struct {
	status int
	error
}

func (e *statusError) Unwrap() error { return e.error }

// WrongUse is an error about flags or arguments. It must not repeat what may be a key.
func WrongUse(format string, args ...any) error {
	return &statusError{StatusWrongUse, fmt.Errorf(format, args...)}
}

// Found returns an error with exit status 3: something needs attention.
func Found(format string, args ...any) error {
	return &statusError{StatusFound, fmt.Errorf(format, args...)}
}

// statusOf returns the exit status for err. If the command has not begun, err is cobra's rejection of flags or
// arguments.
func statusOf(err error, began bool) int {
	if decided, ok := errors.AsType[*statusError](err); ok {
		return decided.status
	}
	if !began {
		return StatusWrongUse
	}
	return StatusFailed
}

// Withheld returns err without the addresses of st, if that has the method Withhold(text string) string.
func Withheld(st any, err error) error {
	if knows := roles.Of(st).Withholding; knows != nil && err != nil {
		return reworded{knows.Withhold(err.Error()), err}
	}
	return err
}

// reworded is an error with another text.
type reworded struct {
	text  string
	cause error
}

func (e reworded) Error() string { return e.text }
func (e reworded) Unwrap() error { return e.cause }
