package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"text/tabwriter"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
		os.Exit(1)
	}
}

// settings are what a run is asked for.
type settings struct {
	dsn              string
	expired, writers int
	before           time.Duration
}

func run(ctx context.Context, args []string, out io.Writer) error {
	s := settings{dsn: os.Getenv("ONCEBOX_POSTGRES_DSN")}
	flags := flag.NewFlagSet("sweep", flag.ContinueOnError)
	flags.IntVar(&s.expired, "expired", 5_000_000, "expired claims to remove")
	flags.IntVar(&s.writers, "writers", 16, "writers that claim meanwhile")
	flags.DurationVar(&s.before, "before", 10*time.Second, "how long the writers are measured before")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.dsn == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; run `make bench/sweep`, which starts a durable Postgres")
	}
	fmt.Fprintf(out, "%d expired claims are removed while %d writers claim, insert and commit.\n\n", s.expired, s.writers)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "removed by\tseconds\tWAL MB\tp99 before\tp99 meanwhile\tslowest\tmessages/s before\tmeanwhile\tdoubled\tdeadlocks\t")
	for _, one := range ways {
		fmt.Fprintf(os.Stderr, "%s …\n", one.name)
		result, err := measure(ctx, s, one)
		if err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
		fmt.Fprintf(table, "%s\t%.1f\t%.0f\t%v\t%v\t%v\t%.0f\t%.0f\t%d\t%d\t\n", one.name, result.took.Seconds(), result.wal/1e6,
			round(result.before.p99), round(result.during.p99), round(result.during.slowest),
			result.before.rate, result.during.rate, result.doubled, result.deadlocks)
		if result.doubled > 0 || result.deadlocks > 0 {
			return errors.Join(fmt.Errorf("%s: %d orders took effect twice, %d deadlocks", one.name, result.doubled, result.deadlocks), table.Flush())
		}
	}
	return table.Flush()
}

func round(d time.Duration) time.Duration { return d.Round(100 * time.Microsecond) }
