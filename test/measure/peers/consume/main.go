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
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "consume:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	flags := flag.NewFlagSet("consume", flag.ContinueOnError)
	messages := flags.Int("messages", 10_000, "messages of a turn of the plain handler; those that are quicker get more")
	rounds := flags.Int("rounds", 8, "how often each is measured; the median counts")
	partitions := flags.Int("partitions", 12, "partitions of the topic, and so how many messages or batches are handled at once")
	only := flags.String("only", "", "comma-separated: measure these alone, of "+strings.Join(names(kinds), ", "))
	latencies := flags.Int("latencies", 200, "messages for the latency of an idle system; 0 leaves it out")
	profile := flags.String("cpuprofile", "", "write a CPU profile of this process for each turn or stretch, to `FILE`.kind.number; go tool pprof joins those that it gets")
	volatile := flags.Bool("volatile", false, "allow a Postgres without fsync; its ratios mean nothing")
	door := flags.Bool("door", false, "measure typed handlers and endpoints instead: "+strings.Join(names(doorKinds()), ", "))
	var asked wiring
	flags.IntVar(&asked.lanes, "lanes", 0, "measure single, batch, queued and copy with so many lanes, too")
	flags.BoolVar(&asked.deferred, "defer", false, "measure them with Defer, too, on top of -lanes")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *messages < 10 || *rounds < 1 || *partitions < 1 || *latencies < 0 || asked.lanes < 0 {
		return errors.New("-messages: at least 10; -rounds, -partitions: at least 1; -latencies, -lanes: at least 0")
	}
	offered := kinds
	if *door {
		offered = doorKinds()
	}
	chosen, err := choose(offered, *only)
	if err != nil {
		return err
	}
	b, err := openBench(ctx, *partitions, *volatile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close(context.WithoutCancel(ctx))) }()
	if *door {
		return b.door(ctx, out, contestsOf(chosen), *messages, *rounds, *profile)
	}
	b.keyed = asked != wiring{}
	results := lineUp(chosen, *messages, asked)
	for _, r := range results {
		if err := b.fill(ctx, r.messages); err != nil {
			return err
		}
	}
	for round := range *rounds {
		for i := range results { // who is first changes
			r := results[(i+round)%len(results)]
			fmt.Fprintf(os.Stderr, "round %d of %d: %s …\n", round+1, *rounds, r.kind.name)
			one, err := b.turn(ctx, r, profileOf(*profile, r.kind, round+1))
			if err != nil {
				return fmt.Errorf("%s: %w", r.kind.name, err)
			}
			r.turns = append(r.turns, one)
		}
	}
	if err := b.describe(ctx, out, *rounds); err != nil {
		return err
	}
	if err := report(out, results); err != nil {
		return err
	}
	if chosen := slices.DeleteFunc(slices.Clone(chosen), func(k kind) bool { return !k.idle }); *latencies > 0 && len(chosen) > 0 {
		if err := b.latency(ctx, chosen, *latencies, out); err != nil {
			return err
		}
	}
	return summarize(out, results)
}

// choose returns the kinds of a list; all for an empty one.
func choose(kinds []kind, list string) ([]kind, error) {
	if list == "" {
		return kinds, nil
	}
	var chosen []kind
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names(kinds), strings.TrimSpace(name))
		if i < 0 {
			return nil, fmt.Errorf("-only: %q is none of %s", name, strings.Join(names(kinds), ", "))
		}
		chosen = append(chosen, kinds[i])
	}
	return chosen, nil
}

// profileOf returns the file for a kind's profile with this number, or "" if none is asked for.
func profileOf(prefix string, k kind, number int) string {
	if prefix == "" {
		return ""
	}
	return fmt.Sprintf("%s.%s.%d", prefix, k.key, number)
}
