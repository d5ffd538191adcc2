package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/test/brokers"
)

// settings are the same for all columns.
type settings struct {
	Broker     string
	Messages   int
	Duplicates float64
	Workers    int
	Relays     int
	KillEvery  time.Duration
	Seed       uint64
	Measure    time.Duration
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "orders:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && (args[0] == workerArgument || args[0] == relayArgument) {
		return work(ctx, args[0])
	}
	var s settings
	flags := flag.NewFlagSet("orders", flag.ContinueOnError)
	flags.StringVar(&s.Broker, "broker", brokers.NATS, "where the orders come from: kafka, nats, rabbitmq or sql")
	flags.IntVar(&s.Messages, "messages", 0, "orders to publish (default 1000; with sql, which has one in flight at a time, 300)")
	flags.Float64Var(&s.Duplicates, "duplicates", 0.2, "share of orders that the producer publishes twice, from 0 to 1")
	flags.IntVar(&s.Workers, "workers", 4, "worker processes")
	flags.IntVar(&s.Relays, "relays", 2, "relay processes, in the column of oncebox")
	flags.DurationVar(&s.KillEvery, "kill-every", 300*time.Millisecond, "time between two kills; 0 disables them")
	flags.Uint64Var(&s.Seed, "seed", 1, "seed that assigns failures to orders")
	flags.DurationVar(&s.Measure, "measure", 5*time.Second, "time limit for measuring throughput without kills; 0 skips it")
	asJSON := flags.Bool("json", false, "print the results as JSON")
	withConsole := flags.Bool("console", false, "afterwards, serve the console of a shop with sample failures, until Ctrl-C")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.Messages == 0 {
		s.Messages = 1000
		if s.Broker == brokers.SQL {
			s.Messages = 300
		}
	}
	if err := s.validate(); err != nil {
		return err
	}
	at := brokers.Environment()
	if at.Postgres == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; run `make demo`, which starts the servers")
	}

	var all []books
	for _, column := range columns {
		fmt.Fprintf(os.Stderr, "%s: %d orders through %s …\n", names[column], s.Messages, s.Broker)
		result, err := runColumn(ctx, at, s, column)
		if err != nil {
			return fmt.Errorf("column %s: %w", column, err)
		}
		fmt.Fprintf(os.Stderr, "%s: %d orders lost, %d doubled\n", names[column], result.Lost, result.Doubled)
		all = append(all, result)
	}
	if s.Measure > 0 {
		fmt.Fprintln(os.Stderr, "messages a second, without kills …")
		addSpeed(ctx, at, s, all)
	}
	if err := report(os.Stdout, all, *asJSON); err != nil {
		return err
	}
	if err := all[len(all)-1].balance(); err != nil || !*withConsole {
		return err
	}
	return showConsole(ctx, at.Postgres, os.Stderr)
}

func (s settings) validate() error {
	switch {
	case !slices.Contains([]string{brokers.Kafka, brokers.NATS, brokers.RabbitMQ, brokers.SQL}, s.Broker):
		return fmt.Errorf("--broker: %q is not kafka, nats, rabbitmq or sql", s.Broker)
	case s.Messages < 1:
		return fmt.Errorf("--messages: %d is less than 1", s.Messages)
	case s.Duplicates < 0 || s.Duplicates > 1:
		return fmt.Errorf("--duplicates: %v is not from 0 to 1", s.Duplicates)
	case s.Workers < 1:
		return fmt.Errorf("--workers: %d is less than 1", s.Workers)
	case s.Relays < 1:
		return fmt.Errorf("--relays: %d is less than 1", s.Relays)
	case s.KillEvery < 0:
		return fmt.Errorf("--kill-every: %v is negative", s.KillEvery)
	case s.Measure < 0:
		return fmt.Errorf("--measure: %v is negative", s.Measure)
	}
	return nil
}
