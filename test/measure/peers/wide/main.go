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
		fmt.Fprintln(os.Stderr, "wide:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	flags := flag.NewFlagSet("wide", flag.ContinueOnError)
	rounds := flags.Int("rounds", 3, "how often each way is measured; the median counts")
	scale := flags.Float64("scale", 1, "multiplies the timed messages of each turn")
	warmup := flags.Int("warmup", 300, "messages before the timed ones; a loop is slower for its first 256")
	only := flags.String("only", "", "comma-separated: measure these alone, of "+strings.Join(namesOf(allContests()), ", "))
	command := flags.String("oncebox", "oncebox", "the command, which redrives letters and retries deferred messages")
	profiles := flags.String("cpuprofile", "", "write a CPU profile of this process for each of our turns, to `FILE`.name.round")
	volatile := flags.Bool("volatile", false, "allow a Postgres without fsync; its ratios mean nothing")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *rounds < 1 || *warmup < 1 || *scale <= 0 {
		return errors.New("-rounds, -warmup: at least 1; -scale: above 0")
	}
	contests, err := chosenContests(*only)
	if err != nil {
		return err
	}
	b, err := openBench(ctx, *volatile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close(context.WithoutCancel(ctx))) }()
	b.scale, b.untimed, b.command, b.profiles = *scale, *warmup, *command, *profiles
	for round := 1; round <= *rounds; round++ {
		for _, c := range contests {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s …\n", round, *rounds, c.key())
			if err := b.playRound(ctx, c, round); err != nil {
				return fmt.Errorf("%s: %w", c.key(), err)
			}
		}
	}
	machine, err := b.Describe(ctx, partitions)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s Medians of %d rounds, at scale %g.\n", machine, *rounds, *scale)
	return report(out, contests)
}

// chosenContests returns the contests that a list names, or all for an empty list.
func chosenContests(list string) ([]*contest, error) {
	offered := allContests()
	if list == "" {
		return offered, nil
	}
	var chosen []*contest
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(namesOf(offered), strings.TrimSpace(name))
		if i < 0 {
			return nil, fmt.Errorf("-only: %q is none of %s", name, strings.Join(namesOf(offered), ", "))
		}
		chosen = append(chosen, offered[i])
	}
	return chosen, nil
}

// playRound gives both ways of a contest a turn. They alternate in going first.
func (b *bench) playRound(ctx context.Context, c *contest, number int) error {
	var played round
	profile := ""
	if b.profiles != "" {
		profile = fmt.Sprintf("%s.%s.%d", b.profiles, c.key(), number)
	}
	turns := []func() error{
		func() (err error) { played.baseline, err = b.playTurn(ctx, c, c.baseline, ""); return err },
		func() (err error) { played.ours, err = b.playTurn(ctx, c, c.ours, profile); return err },
	}
	if number%2 == 0 {
		slices.Reverse(turns)
	}
	for _, play := range turns {
		if err := play(); err != nil {
			return err
		}
	}
	c.rounds = append(c.rounds, played)
	return nil
}
