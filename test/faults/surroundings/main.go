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
	"text/tabwriter"
	"time"
)

// settings describe a run.
type settings struct {
	Rate  int           // orders a second
	Lasts time.Duration // how long something misbehaves
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "surroundings:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	var s settings
	flags := flag.NewFlagSet("surroundings", flag.ContinueOnError)
	flags.IntVar(&s.Rate, "rate", 200, "orders a second")
	flags.DurationVar(&s.Lasts, "lasts", 5*time.Second, "how long each trouble lasts")
	only := flags.String("only", "", "comma-separated: play these scenes alone; -only list lists them")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.Rate < 10 || s.Lasts <= 0 {
		return errors.New("-rate: at least 10; -lasts: more than 0")
	}
	chosen, err := choose(*only)
	if err != nil {
		return err
	}
	results := make([]result, len(chosen))
	for i, one := range chosen {
		fmt.Fprintf(os.Stderr, "%d of %d: %s …\n", i+1, len(chosen), one.what)
		if results[i], err = one.play(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", one.what, err)
		}
	}
	return report(out, chosen, results)
}

// choose returns the scenes of a list of names; all for an empty one.
func choose(list string) (chosen []scene, err error) {
	if list == "" {
		return scenes, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(scenes, func(one scene) bool { return one.name == strings.TrimSpace(name) })
		if i < 0 {
			names := make([]string, len(scenes))
			for i, one := range scenes {
				names[i] = one.name
			}
			return nil, fmt.Errorf("-only: %q is none of %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, scenes[i])
	}
	return chosen, nil
}

// report prints the table, and fails unless each order has had its effect once.
func report(out io.Writer, chosen []scene, results []result) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\torders\tlost\tdoubled\tburied\tgoes on after\t")
	var all result
	for i, one := range results {
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%.1f s\t\n", chosen[i].what, one.orders, one.lost, one.doubled, one.buried, one.back.Seconds())
		all.lost, all.doubled, all.buried = all.lost+one.lost, all.doubled+one.doubled, all.buried+one.buried
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nRESULT surroundings=%d lost=%d doubled=%d buried=%d\n", len(results), all.lost, all.doubled, all.buried)
	if all.lost+all.doubled+all.buried > 0 {
		return errors.New("not each order has had its effect once")
	}
	return nil
}
