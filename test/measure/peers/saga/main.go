package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"text/tabwriter"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "saga:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("saga", flag.ContinueOnError)
	instances := flags.Int("instances", 10_000, "orders that come at once")
	failing := flags.Float64("failing", 0.5, "share of them that is undone, 0 to 1; it is measured beside a run in which none is")
	rounds := flags.Int("rounds", 3, "how often each is measured; the median counts")
	connections := flags.Int("connections", 20, "size of the pool; 20 is what DBOS gives itself")
	atOnce := flags.String("at-once", "16,32,64", "comma-separated: how many instances a peer works on at once; each is tried, and a peer keeps its best")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *instances < 1 || *rounds < 1 || *connections < 4 || *failing < 0 || *failing > 1 {
		return errors.New("-instances, -rounds: at least 1; -connections: at least 4; -failing: 0 to 1")
	}
	settings, err := numbers(*atOnce)
	if err != nil {
		return fmt.Errorf("-at-once: %w", err)
	}
	dsn := os.Getenv("ONCEBOX_POSTGRES_DSN")
	if dsn == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; run `go run ./test/env -postgres -durable -- go run ./test/measure/peers/saga`")
	}
	b := &bed{dsn: dsn, connections: *connections}
	peers := []*peer{{name: "oncebox", open: openOurs}, {name: "DBOS", open: openDBOS}}
	if err := b.tune(ctx, peers, settings, max(*instances/5, 1), *failing); err != nil {
		return err
	}
	shares := []float64{0}
	if *failing > 0 {
		shares = append(shares, *failing)
	}
	for round := range *rounds {
		for _, share := range shares {
			for i := range peers { // who is first changes
				p := peers[(i+round)%len(peers)]
				fmt.Fprintf(os.Stderr, "round %d of %d: %s, %.0f%% undone …\n", round+1, *rounds, p.name, share*100)
				one, err := b.turn(ctx, p, p.atOnce, *instances, share)
				if err != nil {
					return err
				}
				p.turns[share] = append(p.turns[share], one)
			}
		}
	}
	if err := report(peers, shares, *instances, out); err != nil {
		return err
	}
	return b.drop(ctx)
}

// tune finds how many instances each peer should work on at once.
func (b *bed) tune(ctx context.Context, peers []*peer, settings []int, instances int, failing float64) error {
	for _, p := range peers {
		p.atOnce, p.turns = settings[0], make(map[float64][]figures)
	}
	if len(settings) == 1 {
		return nil
	}
	best := make(map[*peer]float64)
	for _, atOnce := range settings {
		for _, p := range peers {
			one, err := b.turn(ctx, p, atOnce, instances, failing)
			if err != nil {
				return err
			}
			fmt.Fprintf(os.Stderr, "%s, %d at once: %.0f a second\n", p.name, atOnce, one.rate)
			if one.rate > best[p] {
				best[p], p.atOnce = one.rate, atOnce
			}
		}
	}
	return nil
}

// report prints the medians. The last peer is what the others are compared with.
func report(peers []*peer, shares []float64, instances int, out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(table, "%d sagas of three steps\tinstances a second\tratio\tround trips\tWAL bytes\tat once\t\n", instances)
	for _, share := range shares {
		base := median(peers[len(peers)-1].turns[share])
		for _, p := range peers {
			one := median(p.turns[share])
			fmt.Fprintf(table, "%s, %.0f%% undone\t%.0f\t%.2f\t%.1f\t%.0f\t%d\t\n",
				p.name, share*100, one.rate, one.rate/base.rate, one.trips, one.walBytes, p.atOnce)
		}
	}
	return table.Flush()
}

func numbers(list string) (all []int, err error) {
	for part := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(part))
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is not a positive number", part)
		}
		all = append(all, n)
	}
	return all, nil
}
