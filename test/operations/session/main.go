// Command session runs a small shop, breaks it and repairs it, as test/operations/session/README.md
// tells: it runs the commands of that page, and prints it with what they have answered.
//
// The database is one of its own on the server that ONCEBOX_POSTGRES_DSN names, and NATS runs inside.
// The shop's processes are this program again, and are killed for real.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// page is what is run unless another page is named.
const page = "test/operations/session/README.md"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if name := os.Getenv(processVariable); name != "" {
		err = work(ctx, name)
	} else {
		err = run(ctx, os.Args[1:], os.Stdout)
	}
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "session:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("session", flag.ContinueOnError)
	write := flags.Bool("write", false, "put the answers into the page, too")
	if err := flags.Parse(args); err != nil {
		return err
	}
	name := page
	if flags.NArg() > 0 {
		name = flags.Arg(0)
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	s, err := openShop(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	played, err := play(string(text), out, func(command string) (string, error) { return s.answer(ctx, command) })
	if err != nil || !*write {
		return err
	}
	return os.WriteFile(name, []byte(played), 0o644)
}
