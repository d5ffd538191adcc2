package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// patience is how long a turn may take.
const patience = 2 * time.Minute

// turn is one kind at work on all messages of a topic.
type turn struct {
	*bench
	wiring
	pool         *pgxpool.Pool
	topic, group string
	committed    func() // tells that a message has taken effect
	messages     int
	run          func(context.Context) error // in place of the router; nil for none
	// These are of its consumer, and default to the header of the order and to none.
	key         consumer.Keyer
	fingerprint consumer.FingerprintFunc
}

// figures are what a turn gives.
type figures struct {
	rate             float64       // messages a second
	client, database time.Duration // CPU time for each message; database is 0 when it isn't known
	trips            float64       // to Postgres, for each message
	lost, doubled    int
}

// turn measures a kind with new tables and a new group. A profile is written to a file, if that has a name.
func (b *bench) turn(ctx context.Context, r *result, profile string) (one figures, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("a turn takes more than %v", patience))
	defer cancel()
	t := &turn{bench: b, wiring: r.wiring, messages: r.messages, topic: b.filled[r.messages], group: b.NewGroup()}
	if t.pool, err = b.newTables(ctx, t.lanes); err != nil {
		return one, err
	}
	defer t.pool.Close()
	stop, err := bed.StartProfile(profile)
	if err != nil {
		return one, err
	}
	one, err = t.consume(ctx, r.kind, r.messages)
	if err := errors.Join(err, stop()); err != nil {
		return one, err
	}
	one.lost, one.doubled, err = t.books(ctx, r.messages)
	return one, err
}

// consume runs a router until all messages are committed. The first tenth and the last one do not count: there
// connections are new, and partitions are through.
func (t *turn) consume(ctx context.Context, k kind, messages int) (one figures, err error) {
	router, err := message.NewRouter(message.RouterConfig{}, bed.Quiet)
	if err != nil {
		return one, err
	}
	var committed atomic.Int64
	var began, ended bed.Moment
	done := make(chan struct{})
	first, last := int64(messages/10), int64(messages-messages/10)
	t.committed = func() {
		switch committed.Add(1) {
		case first:
			began = t.Now()
		case last:
			ended = t.Now()
		case int64(messages):
			close(done)
		}
	}
	if err := k.add(t, router); err != nil {
		return one, err
	}
	run := t.run
	if run == nil {
		run = router.Run
	}
	running, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	running.Go(func() error { return run(ctx) })
	select {
	case <-done:
	case <-ctx.Done():
		err = fmt.Errorf("%d of %d messages are handled: %w", committed.Load(), messages, context.Cause(ctx))
	}
	if t.run == nil {
		err = errors.Join(err, router.Close())
	}
	stop()
	if err := errors.Join(err, running.Wait()); err != nil {
		return one, err
	}
	count := last - first
	one.rate = float64(count) / ended.At.Sub(began.At).Seconds()
	one.trips = float64(ended.Trips-began.Trips) / float64(count)
	one.client = (ended.Client - began.Client) / time.Duration(count)
	one.database = (ended.Database - began.Database) / time.Duration(count)
	return one, nil
}

// books counts the orders that have no row, and the rows that are there again.
func (t *turn) books(ctx context.Context, messages int) (lost, doubled int, err error) {
	var rows, orders int
	err = t.pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT order_id) FROM `+schema+`.invoice`).Scan(&rows, &orders)
	return messages - orders, rows - orders, err
}
