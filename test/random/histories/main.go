package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/random/histories/upgrades"
	"github.com/oncebox/oncebox/test/random/rig"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

func main() {
	var s settings
	flag.IntVar(&s.histories, "histories", 0, "how many histories to run (default 500, or 1 with -replay)")
	flag.Uint64Var(&s.seed, "seed", 1, "the seed of the first history; the others follow it")
	flag.IntVar(&s.workers, "workers", 0, "histories that run at once, each with databases of its own (default 40, or 12 with -from and -alone)")
	flag.IntVar(&s.shrinks, "shrink", 30, "how many kinds of faults to shrink a story for")
	flag.StringVar(&s.replay, "replay", "", "run this story, as a report has printed it")
	flag.BoolVar(&s.verbose, "v", false, "print the steps of each history, the states after them, and the log of its services")
	flag.BoolVar(&s.sqs, "sqs", false, "carry the messages over SQS")
	against := flag.String("against", "", "run with the library of this commit")
	from := flag.String("from", "", "compare the release of this commit with an upgrade from it; see package upgrades")
	to := flag.String("to", "", "with -from: upgrade to the library of this commit, and not to this tree")
	alone := flag.Bool("alone", false, "run the programs of -from on this tree alone, and judge all their results")
	flag.Parse()
	debug.SetGCPercent(400) // the heap is small
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	switch {
	case flag.NArg() > 0 || s.histories < 0 || s.workers < 0:
		err = errors.New("it takes only flags, and -histories and -workers must be positive")
	case *from == "" && *to != "", *from != "" && *against != "":
		err = errors.New("-to needs -from, and -against goes with neither")
	case *alone && (*from != "" || *against != "" || s.sqs):
		err = errors.New("-alone goes with none of -from, -against and -sqs")
	case s.sqs && (*from != "" || *against != "" || onSQS == nil):
		err = errors.New("-sqs goes with neither -from nor -against, nor with the build tag nosqs")
	case *from != "", *alone:
		err = upgrades.Run(ctx, upgrades.Config{
			From: *from, To: *to, Histories: s.count(), Seed: s.seed, Beds: cmp.Or(s.workers, 12), Shrinks: s.shrinks, Replay: s.replay, Verbose: s.verbose,
		}, os.Stdout)
	case *against != "":
		err = runAgainst(ctx, *against, os.Args[1:])
	default:
		err = run(ctx, s, os.Stdout)
	}
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "histories:", err)
		os.Exit(1)
	}
}

// settings are what a run is asked for.
type settings struct {
	histories, workers, shrinks int
	seed                        uint64
	replay                      string
	verbose, sqs                bool
}

// count is how many histories are run.
func (s settings) count() int {
	if s.replay != "" {
		return max(s.histories, 1)
	}
	return cmp.Or(s.histories, 500)
}

var errWrong = errors.New("not every message has ended as promised")

// run prints each wrong history, and the tally. It fails with errWrong if there was one.
func run(ctx context.Context, s settings, out io.Writer) error {
	storyOf := draw
	if s.replay != "" {
		given, err := parse(s.replay)
		if err != nil {
			return err
		}
		storyOf = func(uint64) story { return given }
	}
	total := s.count()
	beds, release, err := openBeds(ctx, min(cmp.Or(s.workers, 40), total))
	if err != nil {
		return err
	}
	defer release()
	r := &report{settings: s, out: out, began: time.Now(), verdicts: map[verdict]int{}, fates: map[fate]int{}, kinds: map[string]*example{}}
	err = inBeds(ctx, beds, total, func(ctx context.Context, b *bed, i int) error {
		seed := s.seed + uint64(i)
		b.overSQS = s.sqs
		return r.try(ctx, b, seed, storyOf(seed))
	})
	examples := slices.SortedFunc(maps.Values(r.kinds), func(a, b *example) int { return cmp.Compare(a.fault.Error(), b.fault.Error()) })
	if err == nil {
		err = inBeds(ctx, beds, min(s.shrinks, len(examples)), func(ctx context.Context, b *bed, i int) error { return examples[i].shrink(ctx, b) })
	}
	if r.print(examples); err == nil && len(examples) > 0 {
		return errWrong
	}
	return err
}

// openBeds starts a Postgres of its own, since the beds need more connections than a server usually allows.
func openBeds(ctx context.Context, count int) (beds chan *bed, release func(), err error) {
	postgres, err := embedpg.Start(ctx, embedpg.Config{Own: true, Settings: map[string]string{
		"max_connections": strconv.Itoa(30 + 20*count), "shared_buffers": fmt.Sprint(32+8*count, "MB"), "jit": "off",
	}})
	if err != nil {
		return nil, nil, err
	}
	beds = make(chan *bed, count)
	release = func() {
		for len(beds) > 0 {
			(<-beds).pool.Close()
		}
		postgres.Stop()
	}
	server, err := rig.NewServer(postgres.DSN, "histories")
	if err == nil {
		err = server.CreateTemplate(ctx, tables)
	}
	for err == nil && len(beds) < count {
		var b *bed
		if b, err = openBed(ctx, server, len(beds)); err == nil {
			beds <- b
		}
	}
	if err != nil {
		release()
	}
	return beds, release, err
}

// inBeds calls work count times, each time with a bed that is free.
func inBeds(ctx context.Context, beds chan *bed, count int, work func(ctx context.Context, b *bed, i int) error) error {
	workers, working := errgroup.WithContext(ctx)
	for i := 0; i < count && working.Err() == nil; i++ {
		b := <-beds
		workers.Go(func() error {
			defer func() { beds <- b }()
			return work(working, b, i)
		})
	}
	return cmp.Or(workers.Wait(), ctx.Err())
}

// report collects the results of all workers.
type report struct {
	settings
	began time.Time

	mu              sync.Mutex // guards the rest
	out             io.Writer
	played, refused int
	warned          int
	verdicts        map[verdict]int
	fates           map[fate]int
	kinds           map[string]*example
}

// example is the shortest story with one kind of fault.
type example struct {
	seed  uint64
	story story
	fault *fault
	alike int
}

func (r *report) try(ctx context.Context, b *bed, seed uint64, s story) error {
	found, err := b.play(ctx, s)
	if s = s[:found.steps]; err != nil {
		return fmt.Errorf("seed %d, %v: %w", seed, s, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.played++; r.played%500 == 0 {
		fmt.Fprintf(r.out, "%d histories …\n", r.played)
	}
	if found.refused {
		r.refused++
	}
	if found.warned {
		r.warned++
	}
	for one, count := range found.fates {
		r.fates[one] += count
	}
	if r.verbose {
		fmt.Fprint(r.out, found.log)
	}
	if found.fault == nil {
		return nil
	}
	fmt.Fprintf(r.out, "seed %d %v\n\t%v\n", seed, found.fault, s)
	r.verdicts[found.fault.verdict]++
	shortest := cmp.Or(r.kinds[found.fault.kind], new(example))
	if shortest.alike++; shortest.alike == 1 || len(s) < len(shortest.story) {
		shortest.seed, shortest.story, shortest.fault = seed, s, found.fault
	}
	r.kinds[found.fault.kind] = shortest
	return nil
}

// shrinkFor bounds the shrinking of a story. Each try of one that stalls takes half a minute.
const shrinkFor = 3 * time.Minute

func (e *example) shrink(ctx context.Context, b *bed) (err error) {
	began := time.Now()
	e.story = script.Shrink(e.story, func(s story) bool {
		var again result
		if err == nil && time.Since(began) < shrinkFor {
			again, err = b.play(ctx, s)
		}
		if again.fault == nil || again.fault.kind != e.fault.kind {
			return false
		}
		e.fault = again.fault
		return true
	})
	return err
}

func (r *report) print(examples []*example) {
	for _, one := range examples {
		fmt.Fprintf(r.out, "\n%d × %v\n\tshortest, from seed %d: %v\n", one.alike, one.fault, one.seed, one.story)
	}
	fmt.Fprintf(r.out, "\nIn %d histories a message has passed another, as the service had warned.\nMessages:", r.warned)
	for _, one := range []fate{handled, duplicate, stale, skipped, removed, visible} {
		fmt.Fprintf(r.out, " %s=%d", one, r.fates[one])
	}
	fmt.Fprintf(r.out, ". It took %v.\nHISTORIES histories=%d refused=%d", time.Since(r.began).Round(time.Second), r.played, r.refused)
	for _, one := range []verdict{vanished, doubled, reordered, stalled} {
		fmt.Fprintf(r.out, " %s=%d", one, r.verdicts[one])
	}
	fmt.Fprintln(r.out)
}
