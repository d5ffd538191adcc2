//go:build noconsole

package main

import (
	"context"
	"errors"
	"io"
)

// showConsole refuses. `make demo` builds without the sample shop unless it is asked for.
func showConsole(context.Context, string, io.Writer) error {
	return errors.New("--console: this program was built with the tag noconsole; run `make demo ARGS=--console`")
}
