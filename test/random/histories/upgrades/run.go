package upgrades

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/test/random/rig/script"
)

// Config says what a run is asked for.
type Config struct {
	// From is the commit of the release. To is that of the new library. Both default to this tree. A release with the library of
	// this tree is judged alone, and nothing is left out.
	From, To string
	// Histories is how many are compared. Their seeds begin at Seed, and those that are left out don't count.
	Histories int
	Seed      uint64
	// Beds is how many run at once, and Shrinks for how many kinds of faults a story is shrunk.
	Beds, Shrinks int
	// Replay is a story, as a report has printed it, to be played in place of those of the seeds.
	Replay string
	// Verbose prints the steps, the log of the services, and why the release alone is wrong.
	Verbose bool
}

// ErrBroke means that an upgrade has changed results that were right, or that those of this tree are wrong.
var ErrBroke = errors.New("the books are wrong")

// run is the state of [Run].
type run struct {
	Config
	release, new *worker
	alone        bool // the release is this tree
	beds         []*bed
	storyOf      func(seed uint64) script.Story

	mu                              sync.Mutex // guards the rest
	out                             io.Writer
	drawn, compared, leftOut, broke int
	messages, takenOut              int
	kinds                           map[string]*example
}

// example is the shortest story with one kind of fault.
type example struct {
	seed uint64
	comparison
	alike int
}

// Run prints each broken history, the shortest of each kind, and the tally. It must be called within the repository.
func Run(ctx context.Context, config Config, out io.Writer) (err error) {
	r := &run{Config: config, storyOf: draw, out: out, kinds: map[string]*example{}}
	if config.Replay != "" {
		given, err := script.Parse(config.Replay, verbs)
		if err != nil {
			return err
		}
		r.storyOf = func(uint64) script.Story { return given }
	}
	closeAll, err := r.open(ctx)
	if err != nil {
		return err
	}
	defer closeAll()
	began := time.Now()
	err = r.inBeds(ctx, r.Histories, func(ctx context.Context, b *bed, _ int) error { return r.try(ctx, b) })
	took := time.Since(began).Round(time.Second)
	var examples []*example
	for _, kind := range keysOf(r.kinds) {
		examples = append(examples, r.kinds[kind])
	}
	if err == nil {
		err = r.inBeds(ctx, min(r.Shrinks, len(examples)), func(ctx context.Context, b *bed, i int) error { return r.shrink(ctx, b, examples[i]) })
	}
	for _, one := range examples {
		fmt.Fprintf(out, "\n%d × %v\n\tshortest, from seed %d: %v\n", one.alike, one.fault, one.seed, one.story)
	}
	if r.alone {
		fmt.Fprintf(out, "\nThe release is this tree. Judged alone: %d histories with %d messages, in %v. It has refused to start in %d more.\n", r.compared, r.messages, took, r.leftOut)
	} else {
		fmt.Fprintf(out, "\nCompared: %d histories with %d messages, in %v. Left out, since the release alone is wrong: %d histories, and %d messages of the others.\n",
			r.compared, r.messages, took, r.leftOut, r.takenOut)
	}
	fmt.Fprintf(out, "UPGRADES histories=%d broke=%d\n", r.compared, r.broke)
	if err == nil && r.broke > 0 {
		return ErrBroke
	}
	return err
}

// open starts the workers and the beds.
func (r *run) open(ctx context.Context) (closeAll func(), err error) {
	scratch, err := os.MkdirTemp("", "oncebox-upgrades-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	if r.alone, err = sources.IsThisTree(ctx, "", r.From); err != nil {
		return nil, err
	}
	if r.release, err = startWorker(ctx, r.From, scratch); err != nil {
		return nil, err
	}
	if r.alone && r.To == "" {
		r.new = r.release
	} else if r.new, err = startWorker(ctx, r.To, scratch); err != nil {
		r.release.stop()
		return nil, err
	}
	stop := func() { r.release.stop(); r.new.stop() }
	var closeBeds func()
	if r.beds, closeBeds, err = openBeds(ctx, min(r.Beds, r.Histories), r.release); err != nil {
		stop()
		return nil, err
	}
	return func() { stop(); closeBeds() }, nil
}

// inBeds calls work count times, each time with a bed that is free.
func (r *run) inBeds(ctx context.Context, count int, work func(ctx context.Context, b *bed, i int) error) error {
	free := make(chan *bed, len(r.beds))
	for _, b := range r.beds {
		free <- b
	}
	all, working := errgroup.WithContext(ctx)
	for i := 0; i < count && working.Err() == nil; i++ {
		b := <-free
		all.Go(func() error {
			defer func() { free <- b }()
			return work(working, b, i)
		})
	}
	return cmp.Or(all.Wait(), ctx.Err())
}

// comparison is the result of a story.
type comparison struct {
	story script.Story // without the intents that the release gets wrong
	wrong error        // why the release alone is wrong even so
	fault *fault       // of the upgrade
}

// hung is how a start ends when the worker's patience does.
var hung = regexp.MustCompile(`has not started|context canceled`)

// judge plays a story with this tree alone. Only a program that is refused at a start is left out.
func (r *run) judge(ctx context.Context, b *bed, s script.Story) (comparison, error) {
	got, err := (&play{bed: b, release: r.release, verbose: r.Verbose, judgedAlone: true}).run(ctx, s)
	switch found, is := errors.AsType[*fault](err); {
	case is && found.verdict == "refused" && found.what == "start" && !hung.MatchString(found.why):
		return comparison{story: s, wrong: found}, nil
	case is:
		return comparison{story: s, fault: found}, nil
	case err != nil:
		return comparison{}, err
	}
	return comparison{story: s, fault: got.wrongAlone(consumersOf(s))}, nil
}

// compare plays a story with the release alone, up to tries times, and then with the upgrade.
func (r *run) compare(ctx context.Context, b *bed, s script.Story, tries int) (c comparison, _ error) {
	if r.alone {
		if c, err := r.judge(ctx, b, s); r.To == "" || err != nil || c.fault != nil || c.wrong != nil {
			return c, err
		}
	}
	var alone books
	consumers := consumersOf(s)
	for c.story = s; ; tries-- {
		var err error
		alone, err = (&play{bed: b, release: r.release, verbose: r.Verbose}).run(ctx, c.story)
		if _, is := errors.AsType[*fault](err); is {
			c.wrong, err = err, nil
		}
		if err != nil || c.wrong != nil {
			return c, err
		}
		faults := slices.Concat(alone.faults(consumers), alone.passedLetters(consumers), alone.wrongGuesses(consumers))
		if len(faults) == 0 {
			break
		}
		if r.Verbose {
			fmt.Println("the release alone:", faults)
		}
		if tries == 1 {
			c.wrong = faults[0]
			return c, nil
		}
		c.story = slices.DeleteFunc(slices.Clone(c.story), func(one script.Step) bool {
			return one.Verb == "send" && slices.ContainsFunc(faults, func(f *fault) bool { return f.intent == one.Name })
		})
	}
	upgraded, err := (&play{bed: b, release: r.release, new: r.new, verbose: r.Verbose}).run(ctx, c.story)
	if err == nil {
		c.fault = upgraded.differs(alone, consumers)
	} else if c.fault, _ = errors.AsType[*fault](err); c.fault != nil {
		err = nil
	}
	return c, err
}

// mostLeftOut is how many stories in a row may be left out before the release counts as broken, or the test.
const mostLeftOut = 10

// try compares one history.
func (r *run) try(ctx context.Context, b *bed) error {
	tries := 3
	if r.Replay != "" {
		tries = 1
	}
	for leftOut := 1; ; leftOut++ {
		r.mu.Lock()
		seed := r.Seed + uint64(r.drawn)
		r.drawn++
		r.mu.Unlock()
		s := r.storyOf(seed)
		c, err := r.compare(ctx, b, s, tries)
		if err == nil && c.wrong != nil && (r.Replay != "" || leftOut == mostLeftOut) {
			err = fmt.Errorf("the release alone is wrong: %w", c.wrong)
		}
		if err != nil {
			return fmt.Errorf("seed %d, %v: %w", seed, s, err)
		}
		if r.note(seed, s, c); c.wrong == nil {
			return nil
		}
	}
}

func (r *run) note(seed uint64, drawn script.Story, c comparison) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.wrong != nil {
		r.leftOut++
		fmt.Fprintf(r.out, "seed %d is left out: %v\n", seed, c.wrong)
		return
	}
	if r.compared++; r.compared%200 == 0 {
		fmt.Fprintf(r.out, "%d histories …\n", r.compared)
	}
	r.takenOut += len(drawn) - len(c.story)
	for _, one := range c.story {
		if one.Verb == "send" {
			r.messages++
		}
	}
	if c.fault == nil {
		return
	}
	r.broke++
	fmt.Fprintf(r.out, "seed %d %v\n\t%v\n", seed, c.fault, c.story)
	shortest := cmp.Or(r.kinds[c.fault.kind()], new(example))
	if shortest.alike++; shortest.alike == 1 || len(c.story) < len(shortest.story) {
		shortest.seed, shortest.comparison = seed, c
	}
	r.kinds[c.fault.kind()] = shortest
}

// shrinkFor bounds the shrinking of a story.
const shrinkFor = 2 * time.Minute

func (r *run) shrink(ctx context.Context, b *bed, e *example) (err error) {
	began := time.Now()
	script.Shrink(e.story, func(s script.Story) bool {
		var again comparison
		if err == nil && time.Since(began) < shrinkFor {
			again, err = r.compare(ctx, b, s, 1)
		}
		if again.fault == nil || again.fault.kind() != e.fault.kind() {
			return false
		}
		e.comparison = again
		return true
	})
	return err
}
