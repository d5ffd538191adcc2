// Command restores draws histories in which a shop's database is restored from a backup, and checks its books; see package restoring.
//
//	doubled    something has taken effect twice
//	undone     an order that was to be shipped has been refunded, released or recalled
//	vanished   a payment, a booking or a parcel is missing
//	stalled    something still waits for the operator
//
// It needs ONCEBOX_POSTGRES_DSN and ONCEBOX_NATS_URL; see `make histories ARGS=-restores`. A seed repeats the story, and not its timing.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/test/kit/restoring"
	"github.com/oncebox/oncebox/test/random/rig"
)

// settings are what a run is asked for.
type settings struct {
	histories, workers int
	seed               uint64
	patience           time.Duration
	former, verbose    bool
	// story, if set, is played in place of drawn ones.
	story *restoring.Story
}

// tally counts the histories with each kind of fault.
type tally struct{ doubled, undone, vanished, stalled int }

func main() {
	var s settings
	flag.IntVar(&s.histories, "histories", 500, "how many histories to play")
	flag.IntVar(&s.workers, "workers", 16, "how many to play at once")
	flag.Uint64Var(&s.seed, "seed", 1, "the seed of the first history; each further one has the next")
	flag.DurationVar(&s.patience, "patience", 5*time.Minute, "after how long a history counts as stalled")
	flag.BoolVar(&s.former, "former", false, "protect as release e0af4f26 did, which must fail")
	flag.BoolVar(&s.verbose, "v", false, "print the log of each faulty history")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	found, err := run(ctx, s, os.Stdout)
	if stop(); err == nil && found != (tally{}) {
		err = errors.New("not every history has ended as promised")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "restores:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, s settings, out io.Writer) (found tally, err error) {
	command, remove, err := restoring.BuildCommand(ctx)
	if err != nil {
		return found, err
	}
	defer remove()
	server, err := rig.NewServer(os.Getenv("ONCEBOX_POSTGRES_DSN"), "restores")
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, server.Close(ctx)) }()
	if err := server.CreateTemplate(ctx, restoring.Tables); err != nil {
		return found, err
	}
	stage := restoring.Stage{NATS: os.Getenv("ONCEBOX_NATS_URL"), Command: command, Backup: restoring.Snapshot, Former: s.former, Patience: s.patience}
	var mu sync.Mutex
	workers, playing := errgroup.WithContext(ctx)
	workers.SetLimit(s.workers)
	for i := 0; i < s.histories && playing.Err() == nil; i++ {
		workers.Go(func() error {
			seed := s.seed + uint64(i)
			story := *cmp.Or(s.story, new(restoring.Draw(seed)))
			result, err := play(playing, server, seed, story, stage)
			mu.Lock()
			defer mu.Unlock()
			if s.verbose && (result.Faults() != "" || err != nil && playing.Err() == nil) {
				_, _ = fmt.Fprintln(out, result.Log)
			}
			if result.Faults() != "" {
				_, _ = fmt.Fprintf(out, "-seed %d -histories 1: %s\n  %+v\n", seed, result.Faults(), story)
				found.add(result)
			}
			if err != nil {
				return fmt.Errorf("seed %d: %w", seed, err)
			}
			return nil
		})
	}
	if err := workers.Wait(); err != nil {
		return found, err
	}
	_, err = fmt.Fprintf(out, "RESTORES histories=%d doubled=%d undone=%d vanished=%d stalled=%d\n", s.histories, found.doubled, found.undone, found.vanished, found.stalled)
	return found, errors.Join(err, ctx.Err())
}

func (t *tally) add(one restoring.Result) {
	t.doubled, t.undone = t.doubled+min(len(one.Doubled), 1), t.undone+min(len(one.Undone), 1)
	t.vanished, t.stalled = t.vanished+min(len(one.Vanished), 1), t.stalled+min(len(one.Stalled), 1)
}

// play gives a history databases of its own.
func play(ctx context.Context, server *rig.Server, seed uint64, story restoring.Story, stage restoring.Stage) (found restoring.Result, err error) {
	needed := []*string{&stage.Shop}
	if story.DepotApart {
		needed = append(needed, &stage.Depot)
	}
	address, err := url.Parse(server.Config.ConnString())
	if err != nil {
		return found, errors.New("ONCEBOX_POSTGRES_DSN is not a URL")
	}
	for i, into := range needed {
		name := fmt.Sprint(server.Name, "_", seed, "_", i)
		if err := rig.ExecOnce(ctx, server.Config, "CREATE DATABASE "+name+" TEMPLATE "+server.Name); err != nil {
			return found, err
		}
		defer func() {
			err = errors.Join(err, rig.ExecOnce(context.WithoutCancel(ctx), server.Config, "DROP DATABASE "+name+" WITH (FORCE)"))
		}()
		if err := rig.ExecOnce(ctx, server.Config, "ALTER DATABASE "+name+" SET jit = off"); err != nil {
			return found, err
		}
		address.Path = name
		*into = address.String()
	}
	return restoring.Play(ctx, story, stage)
}
