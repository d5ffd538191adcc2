// Command env starts the real servers that tests and demos need, tells a command where they
// are, runs it, and cleans up:
//
//	go run ./test/env [-postgres] [-mongodb] [-mongodb-sharded] [-nats] [-kafka] [-rabbitmq] [-redis] [-dynamodb] [-sqs] [-prometheus] [-pgbouncer] [-chromium] [-durable] [-newest] -- command arguments…
//
// Without a choice it starts them all. The command finds their addresses in
// ONCEBOX_POSTGRES_DSN, ONCEBOX_MONGODB_URL, ONCEBOX_MONGODB_SHARDED_URL, ONCEBOX_NATS_URL, ONCEBOX_KAFKA_BROKERS, ONCEBOX_AMQP_URL with
// ONCEBOX_AMQP_MANAGEMENT_URL, ONCEBOX_REDIS_URL, ONCEBOX_DYNAMODB_URL and ONCEBOX_SQS_URL; a server that these name already is used
// as it is. Prometheus, PgBouncer and Chromium are looked for and not started, since each test has one of its own.
// It installs no system package, and names all that is missing. The exit status is the command's.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// startTimeout covers a first download on a slow line.
const startTimeout = 10 * time.Minute

func main() {
	status, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "env:", err)
	}
	os.Exit(status)
}

func run(args []string) (status int, err error) {
	flags := flag.NewFlagSet("env", flag.ContinueOnError)
	var started servers
	defer started.stop()
	flags.BoolVar(&started.durable, "durable", false, "as in production: run Postgres with fsync, and MongoDB with three members")
	flags.BoolVar(&started.newest, "newest", false, "run the download of Postgres "+postgresVersion+", whatever is installed")
	wanted := make(map[string]*bool)
	for name := range starters {
		wanted[name] = flags.Bool(name, false, "start "+name)
	}
	if err := flags.Parse(args); err != nil {
		return 2, err
	}
	if flags.NArg() == 0 {
		return 2, errors.New("no command; use: go run ./test/env [flags] -- command arguments…")
	}
	all := true
	for _, chosen := range wanted {
		all = all && !*chosen
	}

	// The terminal sends its signals to the command as well; this process only waits for it.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)

	impatient, unheard := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer unheard()
	ctx, cancel := context.WithTimeout(impatient, startTimeout)
	defer cancel()
	var names []string
	var waiting progress
	for _, name := range slices.Sorted(maps.Keys(starters)) {
		if all || *wanted[name] {
			if starters[name] == nil {
				return 1, fmt.Errorf("%s: this program was built with the tag no%s", name, strings.TrimSuffix(name, "-sharded"))
			}
			names = append(names, name)
			waiting.begin(name)
		}
	}
	err = waiting.tell(func() error {
		failures := make([]error, len(names))
		var starting sync.WaitGroup
		for i, name := range names {
			starting.Go(func() {
				defer waiting.end(name)
				failures[i] = starters[name](&started, daemon.WithWaiting(ctx, func(what string) { waiting.queue(name, what) }))
			})
		}
		starting.Wait()
		return errors.Join(failures...)
	})
	if err != nil {
		return 1, err
	}
	return execute(flags.Args(), started.variables, signals)
}

// execute runs the command and hands signals on to it.
func execute(words, variables []string, signals <-chan os.Signal) (status int, err error) {
	command := exec.Command(words[0], words[1:]...)
	command.Env = append(os.Environ(), variables...)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := command.Start(); err != nil {
		return 127, fmt.Errorf("run command: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- command.Wait() }()
	for {
		select {
		case received := <-signals:
			_ = command.Process.Signal(received) // it may have ended
		case err := <-ended:
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				return exitStatus(exit), nil
			}
			if err != nil {
				return 1, err
			}
			return 0, nil
		}
	}
}

// exitStatus is the command's status, as a shell tells it: 128 and the signal when one
// ended it.
func exitStatus(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
