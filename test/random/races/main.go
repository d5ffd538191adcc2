// Command races makes deliveries of one intent race each other on Redis and on DynamoDB, and counts their effects.
//
// A scene fails unless it can show that its race or its fault has happened. The file of each says how it counts.
//
//	make races ARGS='-only failover -failovers 20'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if told := os.Getenv(serverVariable); told != "" {
		err = serve(ctx, told)
	} else {
		err = run(ctx, os.Args[1:], os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "races:", err)
		stop()
		os.Exit(1) //nolint:gocritic // stop was called
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("races", flag.ContinueOnError)
	only := flags.String("only", "crowd,failover,credits", "scenes to play, joined by commas")
	requests := flags.Int("requests", 10_000, "crowd: requests for the one key")
	clients := flags.Int("clients", 200, "crowd: clients that send them")
	failovers := flags.Int("failovers", 200, "failover: primaries that are killed, for each Keeps and each state of the replica")
	messages := flags.Int("messages", 5000, "credits: distinct messages")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *clients < 2*processes || *requests < *clients || *failovers < 1 || *messages < 2*accounts {
		return errors.New("-clients, -requests, -failovers or -messages is too small")
	}
	scenes := map[string]func() error{
		"crowd":    func() error { return crowds(ctx, *requests, *clients, out) },
		"failover": func() error { return failOver(ctx, *failovers, out) },
		"credits":  func() error { return credit(ctx, *messages, out) },
	}
	chosen := strings.Split(*only, ",")
	if slices.ContainsFunc(chosen, func(name string) bool { return scenes[name] == nil }) {
		return errors.New("-only names no scene")
	}
	for _, name := range chosen {
		if err := scenes[name](); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
