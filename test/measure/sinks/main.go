package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"time"

	"github.com/oncebox/oncebox/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sinks:", err)
		os.Exit(1)
	}
}

const (
	// warming is how many messages go ahead, so that connections are open and topics known.
	warming = 2000
	// pageMessages is how many messages raw clients read at once.
	pageMessages = 2000
	// patience is how long a turn may take.
	patience = 5 * time.Minute
)

// target is where messages go: a topic, stream or queue of the run's own.
type target struct {
	name, topic string
	relays      []relayed
	dial        func(context.Context) (client, error)
	clear       func(context.Context) error // of what former turns have left
	remove      func(context.Context) error
}

// relayed is a relay with a sink.
type relayed struct {
	promise string
	open    func(context.Context) (sink outbox.Sink, end func(), err error)
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	flags := flag.NewFlagSet("sinks", flag.ContinueOnError)
	messages := flags.Int("messages", 100_000, "messages of each turn, up to 1000000")
	rounds := flags.Int("rounds", 5, "how often each is measured; the median counts")
	only := flags.String("only", "", "a regular expression for the rows of the table that are measured")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *messages < 1 || *messages > 1_000_000 || *rounds < 1 {
		return errors.New("-messages, -rounds: out of range")
	}
	for _, variable := range []string{"ONCEBOX_POSTGRES_DSN", "ONCEBOX_KAFKA_BROKERS", "ONCEBOX_NATS_URL", "ONCEBOX_AMQP_URL"} {
		if os.Getenv(variable) == "" {
			return fmt.Errorf("%s is not set; run `make bench/sinks`, which starts the servers", variable)
		}
	}
	chosen, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	l, err := openLedger(ctx)
	if err != nil {
		return err
	}
	defer l.pool.Close()
	ways, remove, err := openTargets(ctx)
	defer func() { err = errors.Join(err, remove(context.WithoutCancel(ctx))) }()
	if err != nil {
		return err
	}
	ways = slices.DeleteFunc(ways, func(one *way) bool { return !chosen.MatchString(one.String()) })
	for round := range *rounds {
		for _, one := range ways {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s …\n", round+1, *rounds, one)
			rate, err := l.measure(ctx, one, *messages)
			if err != nil {
				return fmt.Errorf("%s: %w", one, err)
			}
			one.rates = append(one.rates, rate)
		}
	}
	return errors.Join(report(out, ways), l.drop(ctx))
}

// openTargets makes a target in each broker, and lists the ways there.
func openTargets(ctx context.Context) (ways []*way, remove func(context.Context) error, err error) {
	name := fmt.Sprintf("oncebox_sinks_%d", time.Now().UnixNano())
	var targets []target
	remove = func(ctx context.Context) (err error) {
		for _, one := range targets {
			err = errors.Join(err, one.remove(ctx))
		}
		return err
	}
	for _, open := range []func() (target, error){
		func() (target, error) { return kafkaTarget(ctx, name) },
		func() (target, error) { return jetstreamTarget(ctx, name) },
		func() (target, error) { return rabbitTarget(name) },
	} {
		to, err := open()
		if err != nil {
			return nil, remove, err
		}
		targets = append(targets, to)
		ways = append(ways, &way{to: to})
		for _, relay := range to.relays {
			ways = append(ways, &way{to: to, relay: &relay})
		}
	}
	return ways, remove, nil
}

// measure is one turn.
func (l *ledger) measure(ctx context.Context, one *way, messages int) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := errors.Join(l.renew(ctx), one.to.clear(ctx)); err != nil {
		return 0, err
	}
	if one.relay == nil {
		return l.raw(ctx, one.to, messages)
	}
	return l.relay(ctx, one.to, *one.relay, messages)
}
