// Command mongodb is the differential test for MongoDB, whose handlers have nothing in common with those of pgx. It writes
// programs at random (program.go), and runs each twice on real servers (runs.go, wiring.go):
//
//	trial      JetStream, with a lane for each account → Watermill's router → oncebox → the handler; a relay, a sweeper and sagas
//	reference  the same handler on the plain driver, in one transaction for each distinct message
//
// Both must leave the same entries and the same events in the same order for each account, and the same failed messages. A
// program that differs or stalls is printed with its seed:
//
//	make differential STORE=mongodb ARGS='-seed 17 -programs 1'
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

func main() {
	programs := flag.Int("programs", 500, "how many programs to run")
	seed := flag.Uint64("seed", 1, "the seed of the first program; the others follow it")
	flag.Parse()
	wrong, err := run(context.Background(), *seed, *programs, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "differential:", err)
	}
	if err != nil || wrong > 0 {
		os.Exit(1)
	}
}

// workers run programs at once. They share one database on each kind of servers, since making one takes seconds.
const workers = 4

// run returns how many programs have differed or stalled.
func run(ctx context.Context, seed uint64, programs int, out io.Writer) (wrong int, err error) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	b, err := openBed(ctx)
	defer b.close(ctx)
	if err != nil {
		return 0, err
	}
	var next atomic.Int64
	var mu sync.Mutex // guards the counts and out
	differed, stalled := 0, 0
	team, ctx := errgroup.WithContext(ctx)
	for range workers {
		team.Go(func() error {
			for i := next.Add(1) - 1; i < int64(programs); i = next.Add(1) - 1 {
				p := draw(seed + uint64(i))
				want, err := b.reference(ctx, p)
				if err != nil {
					return fmt.Errorf("%v: %w", p, err)
				}
				got, ended, err := b.trial(ctx, p)
				if err != nil {
					return fmt.Errorf("%v: %w", p, err)
				}
				mu.Lock()
				if !ended {
					stalled++
				} else if !reflect.DeepEqual(want, got) {
					differed++
				}
				if !ended || !reflect.DeepEqual(want, got) {
					fmt.Fprintf(out, "%v\n\tended:     %v\n\treference: %+v\n\ttrial:     %+v\n", p, ended, want, got)
				}
				mu.Unlock()
			}
			return nil
		})
	}
	if err := team.Wait(); err != nil {
		return 0, err
	}
	fmt.Fprintf(out, "DIFFERENTIAL store=mongodb programs=%d refused=0 differed=%d stalled=%d\n", programs, differed, stalled)
	return differed + stalled, nil
}
