package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// A machine is quick and slow by the second. So all kinds of a contest are running, and one after another gets a stretch of
// orders that takes about half a second. A stretch counts from its release to its last commit.

// A kind has so many stretches in a round, after those that open its connections and plan its statements.
const stretches, warmingStretches = 4, 2

// stretch is how many orders a kind with a share of 1 gets at once.
func (c contest) stretch(messages int) int {
	if c.far {
		messages /= 4
	}
	return max(messages/(stretches+warmingStretches), 1)
}

func (c contest) workers(partitions int) int {
	if c.far {
		return max(partitions/4, 1)
	}
	return partitions
}

// rival is a kind that is running, and waits for its next stretch.
type rival struct {
	*turn
	result  *result
	figures figures

	sent    int
	left    atomic.Int64  // of the stretch
	through chan struct{} // gets a value when that is 0
}

// rotate adds a turn to each result of a contest, and returns how long a round trip to Postgres takes.
func (b *bench) rotate(ctx context.Context, c contest, results []*result, profile string) (trip time.Duration, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*patience, fmt.Errorf("a round takes more than %v", 2*patience))
	defer cancel()
	rivals := make([]*rival, len(results))
	for i, of := range results {
		if rivals[i], err = b.newRival(ctx, c, of); err != nil {
			return 0, err
		}
		defer func() { //nolint:gocritic // all run until the round ends
			rivals[i].pool.Close()
			err = errors.Join(err, b.DropTables(context.WithoutCancel(ctx), rivals[i].schema))
		}()
		var stop func() error
		if ctx, stop, err = rivals[i].start(ctx, of.kind); err != nil { //nolint:fatcontext // the round ends if any of them fails
			return 0, err
		}
		defer func() { err = errors.Join(err, stop()) }() //nolint:gocritic // likewise
	}
	for n := -warmingStretches; n < stretches; n++ {
		for i := range rivals { // who follows whom changes
			if n%2 != 0 {
				i = len(rivals) - 1 - i
			}
			r, file := rivals[i], ""
			if n == 0 {
				r.figures = figures{}
			}
			if n >= 0 {
				file = profileOf(profile, r.result.kind, len(r.result.turns)*stretches+n+1)
			}
			if err := r.stretch(ctx, r.result.messages/stretches, file); err != nil {
				return 0, fmt.Errorf("%s: %w", r.result.kind.name, err)
			}
		}
	}
	for _, r := range rivals {
		if r.figures.lost, r.figures.doubled, err = r.books(ctx, r.sent); err != nil {
			return 0, err
		}
		r.result.turns = append(r.result.turns, r.figures)
	}
	return rivals[0].roundTrip(ctx)
}

func (b *bench) newRival(ctx context.Context, c contest, of *result) (_ *rival, err error) {
	t := &turn{bench: b, schema: schema + "_" + of.kind.key, workers: c.workers(b.partitions), group: b.NewGroup()}
	r := &rival{turn: t, result: of, through: make(chan struct{}, 1)}
	t.committed = func() {
		if r.left.Add(-1) == 0 {
			r.through <- struct{}{}
		}
	}
	if t.topic, err = b.NewTopic(ctx, t.workers); err != nil {
		return nil, err
	}
	t.pool, err = b.NewTables(ctx, bed.Tables{Schema: t.schema, Create: createInvoice, Connections: cmp.Or(c.connections, t.workers+2), Far: c.far})
	return r, err
}

// stretch gives the rival so many orders, and adds their cost to its figures. A profile is written to a file, if that has a name.
func (r *rival) stretch(ctx context.Context, count int, profile string) (err error) {
	first := r.sent
	release := func() error { return r.post(ctx, first, count) }
	if r.stage != nil {
		if release, err = r.stage(ctx, first, count); err != nil {
			return err
		}
	} else if r.post == nil {
		records := make([]*kgo.Record, count)
		for i := range records {
			records[i] = r.newOrder(r.topic, i%r.workers, fmt.Sprint("order-", first+i))
		}
		if release, err = r.Stage(ctx, records); err != nil {
			return err
		}
	}
	r.sent += count
	r.left.Store(int64(count))
	stop, err := bed.StartProfile(profile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	began := r.Start()
	if err := release(); err != nil {
		return err
	}
	if r.stage != nil { // its consumer polls, so the stretch counts from its first commit
		for r.left.Load() == int64(count) && deadline.Sleep(ctx, time.Millisecond) {
			began = r.Start()
		}
	}
	select {
	case <-r.through:
	case <-ctx.Done():
		return fmt.Errorf("%d of %d orders are left: %w", r.left.Load(), count, context.Cause(ctx))
	}
	r.figures.add(count, began, r.Now())
	return nil
}

// roundTrip returns the median time of an empty statement.
func (t *turn) roundTrip(ctx context.Context) (time.Duration, error) {
	took := make([]time.Duration, 21)
	for i := range took {
		began := time.Now()
		if err := t.pool.Ping(ctx); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	return bed.Median(took, func(one time.Duration) time.Duration { return one }), nil
}
