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
	pool                 *pgxpool.Pool
	schema, topic, group string
	workers              int                         // partitions or clients
	committed            func()                      // tells that a message has taken effect
	run                  func(context.Context) error // in place of the router; nil for none
	// post sends the orders with these numbers to an endpoint, and waits for the answers. It is nil for a consumer.
	post func(ctx context.Context, first, count int) error
	// stage stands in for that of Kafka, where Postgres is the broker.
	stage func(ctx context.Context, first, count int) (release func() error, err error)
	// These are of its consumer, and default to the header of the order and to none.
	key         consumer.Keyer
	fingerprint consumer.FingerprintFunc
}

// figures are what a turn gives.
type figures struct {
	messages         int // that the next fields are about
	took             time.Duration
	client, database time.Duration // CPU time; database is 0 when it isn't known
	trips            int64         // to Postgres
	allocations      uint64
	lost, doubled    int // of all its messages
}

// add counts what so many messages have cost between two moments.
func (f *figures) add(messages int, began, ended bed.Moment) {
	f.messages += messages
	f.took += ended.At.Sub(began.At)
	f.client += ended.Client - began.Client
	f.database += ended.Database - began.Database
	f.trips += ended.Trips - began.Trips
	f.allocations += ended.Allocations - began.Allocations
}

// rate is in messages a second.
func (f figures) rate() float64 { return float64(f.messages) / f.took.Seconds() }

// turn measures a kind with new tables and a new group. A profile is written to a file, if that has a name.
func (b *bench) turn(ctx context.Context, r *result, profile string) (one figures, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("a turn takes more than %v", patience))
	defer cancel()
	t := &turn{bench: b, wiring: r.wiring, schema: schema, workers: b.partitions, topic: b.filled[r.messages], group: b.NewGroup()}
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
	ctx, stop, err := t.start(ctx, k)
	if err != nil {
		return one, err
	}
	select {
	case <-done:
	case <-ctx.Done():
		err = fmt.Errorf("%d of %d messages are handled: %w", committed.Load(), messages, context.Cause(ctx))
	}
	if err := errors.Join(err, stop()); err != nil {
		return one, err
	}
	one.add(int(last-first), began, ended)
	return one, nil
}

// start runs a kind until stop is called. The context ends if it fails.
func (t *turn) start(ctx context.Context, k kind) (_ context.Context, stop func() error, err error) {
	router, err := message.NewRouter(message.RouterConfig{}, bed.Quiet)
	if err == nil {
		err = k.add(t, router)
	}
	if err != nil {
		return nil, nil, err
	}
	run := t.run
	if run == nil {
		run = router.Run
	}
	running, ctx := errgroup.WithContext(ctx)
	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() error { return run(ctx) })
	return ctx, func() (err error) {
		if t.run == nil {
			err = router.Close()
		}
		cancel()
		return errors.Join(err, running.Wait())
	}, nil
}

// books counts the orders that have no row, and the rows that are there again. If accounts are in use, they must agree.
func (t *turn) books(ctx context.Context, messages int) (lost, doubled int, err error) {
	var rows, orders, invoiced, booked int
	err = t.pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT order_id), coalesce(sum(amount), 0), (SELECT sum(cents) FROM account) FROM invoice`).
		Scan(&rows, &orders, &invoiced, &booked)
	if err == nil && booked != 0 && booked != invoiced {
		err = fmt.Errorf("accounts have %d cents, and invoices %d", booked, invoiced)
	}
	return messages - orders, rows - orders, err
}
