// Command mutants measures the tests with slips that nobody chose. It draws a sample of mutants, each of which changes one operator
// or removes one statement or branch, and runs the nearest tests on each. `make mutants` runs it in the top folder of the repository,
// beside real servers. An argument is the name of a mutant, or a file or folder to draw from.
//
// No file of the product changes. Each test binary is built once, with an overlay that holds the whole sample, and a variable of the
// environment switches one mutant on. A first run of each test without a mutant records which of them it reaches.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"
)

var (
	seed     = flag.Uint64("seed", 1, "the seed of the sample")
	size     = flag.Int("sample", 200, "how many mutants to try")
	parallel = flag.Int("parallel", 3*runtime.NumCPU(), "how many tests run at once; most of them wait")
	only     = flag.String("tests", "", "run only the tests that this regular expression matches, as in 'outbox.TestRelay_'")
	resume   = flag.String("resume", "", "a file with the output of an earlier run, whose caught mutants are not tried again")
	gremlins = flag.String("gremlins", ".bin/gremlins", "the program that finds the operators to change")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Args())
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, wanted []string) (err error) {
	tests, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	var earlier []byte
	if *resume != "" {
		if earlier, err = os.ReadFile(*resume); err != nil {
			return err
		}
	}
	folder, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()

	all, err := find(ctx, folder)
	if err != nil {
		return err
	}
	reasons, err := parseEquivalents(equivalents)
	if err != nil {
		return err
	}
	for _, key := range stale(reasons, all) {
		fmt.Println("stale entry in equivalent.txt:", key)
	}
	sample, err := draw(all, wanted, *seed, *size)
	if err != nil {
		return err
	}
	fmt.Printf("seed %d draws %d of %d mutants\n", *seed, len(sample), len(all))
	overlay, err := writeOverlay(folder, sample)
	if err != nil {
		return err
	}

	r := &report{out: os.Stdout}
	l := newLab(folder, overlay, tests, *parallel, r)
	caught := caughtIn(string(earlier))
	trials, ctx := errgroup.WithContext(ctx)
	for id, m := range sample {
		switch {
		case reasons[m.key] != "" && !slices.Contains(wanted, m.name()):
			r.equivalent(m, reasons[m.key])
		case caught[m.name()] != "":
			r.caught(m, caught[m.name()])
		default:
			trials.Go(func() error {
				by, tried, err := l.try(ctx, id, nearest(m.file.pkg.dir))
				if err == nil {
					r.add(m, by, tried)
				}
				return err
			})
		}
	}
	if err := trials.Wait(); err != nil {
		return err
	}
	r.end()
	return nil
}
