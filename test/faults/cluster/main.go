// Command cluster breaks a sharded MongoDB under load, and checks the books.
//
// It starts its own cluster: three configuration servers, a shard of three members, a shard of one, and two mongos. In each
// scene, two processes consume payments that arrive twice, credit accounts, and publish each new balance through the outbox.
// A scene fails unless it can show that its fault happened while messages were being handled. Afterwards each payment must be
// booked once, and each balance published once and in its order.
//
//	make cluster ARGS='-only chunks,primary -messages 2000'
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

	"github.com/oncebox/oncebox/test/env/mongod"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if told := os.Getenv(workerVariable); told != "" {
		err = work(ctx, told)
	} else {
		err = run(ctx, os.Args[1:], os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		stop()
		os.Exit(1) //nolint:gocritic // stop was called
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("cluster", flag.ContinueOnError)
	only := flags.String("only", "", "scenes to play, joined by commas; all by default")
	messages := flags.Int("messages", 13_000, "distinct messages in each scene")
	if err := flags.Parse(args); err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(scenes), func(one scene) bool {
		return *only != "" && !slices.Contains(strings.Split(*only, ","), one.name)
	})
	if len(chosen) == 0 || *messages < 10*slices.MaxFunc(chosen, func(a, b scene) int { return a.acts - b.acts }).acts {
		return errors.New("-only names no scene, or -messages is too small")
	}
	dir, err := os.MkdirTemp("", "oncebox-cluster-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	config := mongod.Config{Dir: dir, Sets: []int{3, 1}, Routers: 2}
	if slices.ContainsFunc(chosen, func(one scene) bool { return one.name == "growth" }) {
		config.ConfigMembers = 3
	}
	cluster, err := mongod.Start(ctx, config)
	if err != nil {
		return err
	}
	defer cluster.Kill()
	var all books
	for _, one := range chosen {
		found, err := play(ctx, cluster, one, *messages, out)
		if err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
		all.add(found)
	}
	fmt.Fprintf(out, "CLUSTER scenes=%d %s\n", len(chosen), all)
	if all.lost+all.doubled+all.reordered > 0 {
		return errors.New("the books are wrong")
	}
	return nil
}
