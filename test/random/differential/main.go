package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

func main() {
	var s settings
	flag.IntVar(&s.programs, "programs", 0, "how many programs to run (default 2000, or 1 with -replay)")
	flag.Uint64Var(&s.seed, "seed", 1, "the seed of the first program; the others follow it")
	flag.IntVar(&s.workers, "workers", 20, "programs that run at once, each with a database and about six connections")
	flag.IntVar(&s.shrinks, "shrink", 20, "how many wrong programs to shrink")
	flag.StringVar(&s.with, "with", "", "run only programs that have these steps and options, such as 'queue batch'")
	flag.StringVar(&s.replay, "replay", "", "run this program, as a report has printed it")
	flag.BoolVar(&s.brief, "brief", false, "print wrong programs as one line, and not as Go too")
	flag.Parse()
	debug.SetGCPercent(400) // the heap is small, and each program leaves a store behind
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	total, err := run(ctx, s, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "differential:", err)
	}
	if err != nil || total.verdicts[differed]+total.verdicts[stalled] > 0 {
		os.Exit(1)
	}
}

// settings are what a run is asked for.
type settings struct {
	programs, workers, shrinks int
	seed                       uint64
	with, replay               string
	brief                      bool
	// direct needs no PgBouncer: it leaves out the programs that have one, and the others connect to the server itself.
	direct bool
}

// tally counts the results of a run.
type tally struct {
	programs, shared int
	verdicts         map[verdict]int
}

// run prints each wrong program, and the tally.
func run(ctx context.Context, s settings, out io.Writer) (_ tally, err error) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // stores warn that no relay runs
	seeded, err := s.draw()
	if err != nil {
		return tally{}, err
	}
	postgres, err := embedpg.Start(ctx, embedpg.Config{})
	if err != nil {
		return tally{}, err
	}
	defer postgres.Stop()
	server, err := openServer(ctx, postgres.DSN, s.direct)
	defer func() { err = errors.Join(err, server.close(ctx)) }()
	if err != nil {
		return tally{}, err
	}
	r := &report{settings: s, out: out, tally: tally{verdicts: map[verdict]int{}}}
	began := time.Now()
	var next atomic.Int64
	workers, working := errgroup.WithContext(ctx)
	for number := range min(s.workers, len(seeded)) {
		b, err := server.openBed(working, number)
		if err != nil {
			workers.Go(func() error { return err })
			break
		}
		workers.Go(func() error {
			defer b.close(working)
			for i := next.Add(1) - 1; i < int64(len(seeded)); i = next.Add(1) - 1 {
				if err := r.try(working, b, seeded[i]); err != nil {
					return fmt.Errorf("seed %d, %v: %w", seeded[i].seed, seeded[i].program, err)
				}
			}
			return nil
		})
	}
	err = workers.Wait()
	fmt.Fprintf(out, "Messages shared a transaction in %d of %d programs. It took %v.\n", r.shared, r.tally.programs, time.Since(began).Round(time.Second))
	fmt.Fprintf(out, "DIFFERENTIAL programs=%d refused=%d differed=%d stalled=%d\n", r.tally.programs, r.verdicts[refused], r.verdicts[differed], r.verdicts[stalled])
	return r.tally, err
}

type seeded struct {
	seed    uint64
	program program
}

func (s settings) draw() (all []seeded, err error) {
	if s.programs < 0 || s.workers < 1 {
		return nil, errors.New("-programs and -workers must be positive")
	}
	if s.replay != "" {
		p, err := parse(s.replay)
		return slices.Repeat([]seeded{{program: p}}, max(s.programs, 1)), err
	}
	for seed := s.seed; len(all) < cmp.Or(s.programs, 2000); seed++ {
		p := draw(seed)
		lacks := func(name string) bool { return named(p.parts(), name).name == "" }
		if !slices.ContainsFunc(strings.Fields(s.with), lacks) && (!s.direct || !p.wiring().pooler) {
			all = append(all, seeded{seed, p})
		}
		if len(all) == 0 && seed-s.seed == 100_000 {
			return nil, fmt.Errorf("-with: no program has all of %q", s.with)
		}
	}
	return all, nil
}

// report collects the results of all workers.
type report struct {
	settings
	mu sync.Mutex // guards the rest
	tally
	out    io.Writer
	begun  int // shrinks
	shrunk []program
}

// try judges a program, and shrinks it if it is wrong in a new way.
func (r *report) try(ctx context.Context, b *bed, one seeded) error {
	found, err := b.judge(ctx, one.program)
	if err != nil {
		return err
	}
	if !r.count(one, found) {
		return nil
	}
	smallest := shrink(one.program, func(p program) bool {
		if err != nil || r.resembles(one.program) {
			return false
		}
		var again result
		if again, err = b.judge(ctx, p); again.verdict != found.verdict {
			return false
		}
		found = again
		return true
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || r.printAlike(one, found) {
		r.begun--
		return err
	}
	r.shrunk = append(r.shrunk, smallest)
	fmt.Fprintf(r.out, "seed %d %s, shrunk to: %v\n\t%s\n", one.seed, found.verdict, smallest, strings.Join(found.why, "\n\t"))
	if !r.brief {
		fmt.Fprintf(r.out, "\n%s\n", smallest.source())
	}
	return nil
}

// count reports whether the program is to be shrunk.
func (r *report) count(one seeded, found result) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tally.programs++
	r.verdicts[found.verdict]++
	if found.shared {
		r.shared++
	}
	if r.tally.programs%1000 == 0 {
		fmt.Fprintf(r.out, "%d programs …\n", r.tally.programs)
	}
	switch {
	case !found.wrong(), r.printAlike(one, found):
		return false
	case r.begun >= r.shrinks:
		fmt.Fprintf(r.out, "seed %d %s, not shrunk: %v\n\t%s\n", one.seed, found.verdict, one.program, strings.Join(found.why, "\n\t"))
		return false
	}
	r.begun++
	fmt.Fprintf(r.out, "seed %d %s, shrinking: %v\n\t%s\n", one.seed, found.verdict, one.program, strings.Join(found.why, "\n\t"))
	return true
}

// resembles reports whether p contains a program that was shrunk before.
func (r *report) resembles(p program) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.shrunk, p.contains)
}

// printAlike is like resembles, and prints which it is. Its caller holds the mutex.
func (r *report) printAlike(one seeded, found result) bool {
	i := slices.IndexFunc(r.shrunk, one.program.contains)
	if i >= 0 {
		fmt.Fprintf(r.out, "seed %d %s, and has the parts of: %v\n", one.seed, found.verdict, r.shrunk[i])
	}
	return i >= 0
}
