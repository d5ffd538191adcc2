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

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// settings are the same for all columns.
type settings struct {
	Store      string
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
	flags.StringVar(&s.Store, "store", storePostgres, "where the books are: postgres, mongodb or mongodb-sharded")
	flags.StringVar(&s.Broker, "broker", brokers.NATS, "where the orders come from: kafka, nats, rabbitmq, sql or sqs")
	flags.IntVar(&s.Messages, "messages", 0, "orders to publish (default 1000; with sql, which has one in flight at a time, with sqs and on MongoDB, 300)")
	flags.Float64Var(&s.Duplicates, "duplicates", 0.2, "share of orders that the producer publishes twice, from 0 to 1")
	flags.IntVar(&s.Workers, "workers", 4, "worker processes")
	flags.IntVar(&s.Relays, "relays", 2, "relay processes, in the column of oncebox")
	flags.DurationVar(&s.KillEvery, "kill-every", 300*time.Millisecond, "time between two kills, on MongoDB 1s unless it is set; 0 disables them")
	flags.Uint64Var(&s.Seed, "seed", 1, "seed that assigns failures to orders")
	flags.DurationVar(&s.Measure, "measure", 0, "afterwards, measure throughput without kills, within this time: 10s, or 1m on MongoDB")
	asJSON := flags.Bool("json", false, "print the results as JSON")
	withConsole := flags.Bool("console", false, "afterwards, serve the console of a shop with sample failures, until Ctrl-C; only on Postgres")
	if err := flags.Parse(args); err != nil {
		return err
	}
	s.fillIn(flags)
	if err := s.validate(); err != nil {
		return err
	}
	if *withConsole && s.onMongoDB() {
		return fmt.Errorf("--console: its shop is on Postgres, and the store is %s", s.Store)
	}
	if variable := addressVariables[s.Store]; os.Getenv(variable) == "" {
		command := "make demo"
		if s.onMongoDB() {
			command += " STORE=" + s.Store
		}
		return fmt.Errorf("%s is not set; run `%s`, which starts the servers", variable, command)
	}
	at := brokers.Environment()

	fmt.Fprintf(os.Stderr, "%d orders through %s, for three consumers side by side …\n", s.Messages, s.Broker)
	all, err := runColumns(ctx, at, s)
	if err != nil {
		return err
	}
	if s.Measure > 0 {
		var shown progress
		shown.of(columnOncebox)("measuring messages a second, without kills")
		_ = shown.while(func() error { addSpeed(ctx, at, s, all); return nil })
	}
	if err := report(os.Stdout, all, *asJSON); err != nil {
		return err
	}
	if err := all[len(all)-1].balance(); err != nil || !*withConsole {
		return err
	}
	return showConsole(ctx, at.Postgres, os.Stderr)
}

func (s settings) onMongoDB() bool { return s.Store == storeMongoDB || s.Store == storeSharded }

// fillIn sets the defaults that depend on the store or the broker.
func (s *settings) fillIn(flags *flag.FlagSet) {
	if s.Messages == 0 {
		s.Messages = 1000
		if s.Broker == brokers.SQL || s.Broker == brokers.SQS || s.onMongoDB() {
			s.Messages = 300
		}
	}
	if !s.onMongoDB() {
		return
	}
	given := make(map[string]bool)
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if !given["kill-every"] {
		s.KillEvery = time.Second // some worker must live for 7 s, to end the transactions of the killed
	}
}

func (s settings) validate() error {
	switch {
	case addressVariables[s.Store] == "":
		return fmt.Errorf("--store: %q is not postgres, mongodb or mongodb-sharded", s.Store)
	case s.Broker == brokers.SQL && s.onMongoDB():
		return fmt.Errorf("--broker: sql is Postgres as the broker, and the store is %s; use kafka, nats, rabbitmq or sqs", s.Store)
	case !slices.Contains([]string{brokers.Kafka, brokers.NATS, brokers.RabbitMQ, brokers.SQL, brokers.SQS}, s.Broker):
		return fmt.Errorf("--broker: %q is not kafka, nats, rabbitmq, sql or sqs", s.Broker)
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
