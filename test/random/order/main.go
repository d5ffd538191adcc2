package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
	"github.com/oncebox/oncebox/test/random/rig/release"
)

// settings describe a run.
type settings struct {
	Messages int           // to be committed at least
	Writers  int           // goroutines that write
	Accounts int           // ordering keys
	Relays   int           // processes that publish
	Every    time.Duration // between two things that happen to a relay
	Trouble  time.Duration // between two troubles of the database, and two of the broker
	All      bool          // write on until each trouble has come
	Seed     uint64
	Quick    bool // no waits in the writers
	Broker   string
	Outboxes int  // that share the broker
	Beside   bool // relays of the last release run too
}

func main() {
	if os.Getenv(relayVariable) != "" {
		os.Exit(relayMain())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := mainRun(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "order:", err)
		os.Exit(1)
	}
}

func mainRun(ctx context.Context, args []string, out io.Writer) error {
	var s settings
	flags := flag.NewFlagSet("order", flag.ContinueOnError)
	flags.IntVar(&s.Messages, "messages", 100_000, "messages to commit")
	flags.IntVar(&s.Writers, "writers", 24, "concurrent writers")
	flags.IntVar(&s.Accounts, "accounts", 200, "ordering keys")
	flags.IntVar(&s.Relays, "relays", 4, "relay processes")
	flags.DurationVar(&s.Every, "every", 300*time.Millisecond, "time between two things that happen to a relay")
	flags.DurationVar(&s.Trouble, "trouble", 7*time.Second, "time between two troubles of the database, and between two of the broker")
	flags.BoolVar(&s.All, "all", true, "write more messages, until each trouble has come")
	flags.Uint64Var(&s.Seed, "seed", uint64(time.Now().UnixNano()), "of everything that is random")
	flags.BoolVar(&s.Quick, "quick", false, "let writers not wait")
	flags.StringVar(&s.Broker, "broker", brokers.NATS, "nats, kafka or rabbitmq")
	flags.IntVar(&s.Outboxes, "outboxes", 1, "outboxes, each with a database, a topic and relays of its own")
	flags.BoolVar(&s.Beside, "beside", false, "on Kafka: let half of the relays be of the last release")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.Beside && s.Broker != brokers.Kafka {
		return errors.New("-beside needs -broker kafka")
	}
	fmt.Fprintln(os.Stderr, "seed", s.Seed)
	results, err := run(ctx, s)
	for _, result := range results {
		result.print(out)
		err = errors.Join(err, result.verdict())
	}
	return err
}

// run returns the outcome of each outbox.
func run(ctx context.Context, s settings) (_ []outcome, err error) {
	all := &shared{settings: s}
	scratch, err := os.MkdirTemp("", "oncebox-order-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	if s.Beside {
		last, err := release.Last(ctx)
		if err != nil {
			return nil, err
		}
		if all.earlier, err = (release.Program{"test/random/order/earlier"}).Build(ctx, last, scratch); err != nil {
			return nil, err
		}
	}
	if all.server, err = trouble.StartBroker(ctx, s.Broker); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, all.server.Close()) }()
	beds := make([]*bed, max(s.Outboxes, 1))
	for number := range beds {
		if beds[number], err = openBed(ctx, all, number); err != nil {
			return nil, err
		}
		defer beds[number].close()
	}
	results := make([]outcome, len(beds))
	var running errgroup.Group
	all.writing.Add(len(beds))
	for number, one := range beds {
		running.Go(func() (err error) {
			results[number], err = runOutbox(ctx, one)
			return err
		})
	}
	if err := running.Wait(); err != nil {
		return nil, err
	}
	return results, nil
}

// runOutbox writes, publishes and counts.
func runOutbox(ctx context.Context, bed *bed) (result outcome, err error) {
	began := time.Now()
	nuisance := beginNuisance(ctx, bed)
	wrong := beginWrong(ctx, bed)
	crew := newCrew(bed)
	crewed := make(chan error, 1)
	working, stop := context.WithCancel(ctx)
	defer stop()
	go func() { crewed <- crew.run(working) }()
	ordeal := newOrdeal(bed, crew)
	spare := ordeal.begin(ctx)

	err = write(ctx, bed, func() bool { return bed.committed.Load() >= int64(bed.Messages) && ordeal.complete() })
	err = errors.Join(err, spare())
	bed.writing.Done()
	if bed.writing.Wait(); err != nil {
		return result, err
	}
	if result.Written, err = bed.versions(ctx); err != nil {
		return result, err
	}
	// The wrong relays get the same time to catch up as anyone.
	result.Wrong = wrong.end(result.Written)
	crew.calm()
	result.Buried, err = drain(ctx, bed)
	stop()
	err = errors.Join(err, <-crewed)
	result.Emptied = nuisance.end()
	if err != nil {
		return result, err
	}
	result.Ours = judge(result.Written, bed.broker.published)
	result.Kills, result.Frozen, result.Troubles, result.Took = crew.kills, crew.frozen, ordeal.String(), time.Since(began)
	return result, bed.invariants(ctx)
}

// drainTime is how long relays may take for what is left, when nobody hurts them.
const drainTime = 10 * time.Minute

// drain waits until the outbox holds nothing that is not published, and a second longer for what might come
// twice, and reads the topic. It returns how many messages were given up.
func drain(ctx context.Context, b *bed) (buried int64, err error) {
	var left string
	for end, shown := time.Now().Add(drainTime), time.Now(); time.Now().Before(end); sleep(ctx, 100*time.Millisecond) {
		state, err := b.st.State(ctx)
		if err != nil {
			return 0, err
		}
		buried = state.Dead
		if left = unpublished(state); left == "" {
			break
		}
		if time.Since(shown) > 5*time.Second {
			shown = time.Now()
			fmt.Fprintln(os.Stderr, "not published yet:", left)
		}
	}
	if left != "" {
		fmt.Fprintln(os.Stderr, "gave up; not published:", left)
	}
	sleep(ctx, time.Second)
	return buried, b.broker.read(ctx)
}

// unpublished tells of buckets that are behind; empty when there are none.
func unpublished(state store.OutboxState) (left string) {
	if state.Parked+state.Dead > 0 {
		left = fmt.Sprintf("%d parked, %d dead; ", state.Parked, state.Dead)
	}
	for _, one := range state.Buckets {
		if one.Oldest > 0 {
			left += fmt.Sprintf("bucket %d (owned %v) by %v; ", one.Bucket, one.Owned, one.Oldest.Round(time.Second))
		}
	}
	return left
}
