package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig"
)

// world is all that is never killed.
type world struct {
	settings
	bank   *fakeprovider.Server
	broker jetstream.JetStream
	places map[string]place // by service
	sagas  map[bool]*saga.Saga[order]
	orders []order

	kills, redriven int
}

// place is a service and its database.
type place struct {
	job
	pool  *pgxpool.Pool
	store *postgres.Store
}

// run plays all orders, and prints what is wrong and the tally.
func run(ctx context.Context, s settings, out io.Writer) (found tally, err error) {
	began, w := time.Now(), &world{settings: s, places: make(map[string]place)}
	if w.bank, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{}); err != nil {
		return found, err
	}
	defer w.bank.Close()
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"))
	if err != nil {
		return found, fmt.Errorf("ONCEBOX_NATS_URL: %w", err)
	}
	defer conn.Close()
	server, err := rig.NewServer(os.Getenv("ONCEBOX_POSTGRES_DSN"), "sagas")
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, server.Close(ctx)) }()
	if w.broker, err = jetstream.New(conn); err == nil {
		err = w.open(ctx, server)
	}
	if err == nil {
		err = w.play(ctx, out)
	}
	if err == nil {
		found, err = w.judge(ctx, out)
	}
	if err != nil {
		return found, err
	}
	fmt.Fprintf(out, "Completed %d, rolled back %d, with %d kills and %d redrives. It took %v.\nSAGAS instances=%d unbalanced=%d doubled=%d stalled=%d\n",
		found.completed, found.rolledBack, w.kills, w.redriven, time.Since(began).Round(time.Second), len(w.orders), found.unbalanced, found.doubled, found.stalled)
	return found, nil
}

// open makes a database for each service.
func (w *world) open(ctx context.Context, server *rig.Server) error {
	if err := server.CreateTemplate(ctx, tables); err != nil {
		return err
	}
	for i, name := range serviceNames {
		database, err := server.Copy(ctx, i)
		if err != nil {
			return err
		}
		at := place{job: job{Service: name, Database: database.ConnConfig.Database, Run: server.Name, Provider: w.bank.URL, Unguarded: w.unguarded, Verbose: w.verbose}}
		s, pool, err := at.open(ctx)
		if err != nil {
			return err
		}
		if at.pool = pool; name == "shop" {
			w.sagas = at.addSagas(s)
		}
		if at.store, err = postgres.New(pool, postgres.Config{}); err != nil {
			return err
		}
		w.places[name] = at
	}
	return nil
}

// play runs the services until all orders are placed, and nothing moves any more.
func (w *world) play(ctx context.Context, out io.Writer) error {
	alive, end := context.WithCancel(ctx)
	defer end()
	parts, alive := errgroup.WithContext(alive)
	stormy, calm := context.WithCancel(alive)
	defer calm()
	kills := make([]int, len(serviceNames))
	for i, name := range serviceNames {
		parts.Go(func() error { return w.keep(alive, stormy, name, rand.New(rand.NewPCG(^w.seed, uint64(i))), &kills[i]) })
	}
	parts.Go(func() error { return w.operate(alive) })
	parts.Go(func() error {
		defer end()
		if err := w.sell(alive, out); err != nil {
			return err
		}
		deadline.Sleep(alive, 2*timeout) // the last orders get their share of kills
		calm()
		return w.settle(alive)
	})
	err := parts.Wait()
	for _, count := range kills {
		w.kills += count
	}
	return err
}

// keep runs a service until alive ends, and kills it now and then until stormy does. One in five times it stays down past the timeout.
func (w *world) keep(alive, stormy context.Context, name string, random *rand.Rand, kills *int) error {
	for alive.Err() == nil {
		process, err := child.Start(child.Self(alive, child.JSON(jobVariable, w.places[name].job)))
		if err != nil {
			return err
		}
		if deadline.Sleep(stormy, time.Duration(random.Int64N(int64(4*timeout)))) {
			process.End(syscall.SIGKILL)
			*kills++
		}
		if err := process.Wait(); alive.Err() == nil && !child.Killed(err) {
			return fmt.Errorf("%s has ended by itself: %w", name, err)
		}
		if random.IntN(5) == 0 {
			deadline.Sleep(stormy, timeout+lease)
		}
	}
	return nil
}

// inFlight is how many instances of each saga run at once.
const inFlight = 150

// sell places the orders.
func (w *world) sell(ctx context.Context, out io.Writer) error {
	for number := range w.instances {
		o, charging, refunding := draw(w.seed, number)
		for began := time.Now(); ; deadline.Sleep(ctx, 200*time.Millisecond) {
			beyond, err := w.places["shop"].store.ListSagas(ctx, sagaOf(o), store.SagasLive, inFlight, 1)
			if err != nil {
				return err
			}
			if len(beyond) == 0 {
				break
			}
			if time.Since(began) > patience {
				return nil // the judge finds those that have stalled
			}
		}
		w.bank.Plan(o.ID, charging...)
		w.bank.Plan(o.refundID(), refunding...)
		if _, err := w.sagas[o.Patient].Start(ctx, o.key(), o); err != nil {
			return err
		}
		if w.orders = append(w.orders, o); len(w.orders)%500 == 0 {
			fmt.Fprintf(out, "%d instances …\n", len(w.orders))
		}
	}
	return nil
}

// patience is how long instances may take once nothing fails any more.
const patience = 4 * time.Minute

// settle waits until no work is left anywhere. Work moves between the places that are asked, so it takes several looks in a row.
func (w *world) settle(ctx context.Context) error {
	for began, calm := time.Now(), 0; calm < 5 && time.Since(began) < patience; deadline.Sleep(ctx, 500*time.Millisecond) {
		busy, err := w.isBusy(ctx)
		if err != nil {
			return err
		}
		if calm++; busy {
			calm = 0
		}
	}
	return nil
}

func (w *world) isBusy(ctx context.Context) (busy bool, err error) {
	for _, at := range w.places {
		var waiting bool
		const query = `SELECT EXISTS (TABLE oncebox.inbox_deferred) OR EXISTS (TABLE oncebox.outbox_delayed) OR EXISTS (SELECT FROM oncebox.saga WHERE ended_at IS NULL)`
		if err := at.pool.QueryRow(ctx, query).Scan(&waiting); err != nil || waiting {
			return true, err
		}
		if letters, err := at.redrivable(ctx); err != nil || len(letters) > 0 {
			return true, err
		}
		if state, err := at.store.State(ctx); err != nil || state.Oldest() > 0 {
			return true, err
		}
	}
	for _, topic := range []string{"depot", "shipping", "till"} {
		name, err := w.broker.StreamNameBySubject(ctx, w.places["shop"].topic(topic))
		if err != nil {
			return true, nil //nolint:nilerr // its service has not started yet
		}
		stream, err := w.broker.Stream(ctx, name)
		if err != nil {
			return true, err
		}
		for durable := range stream.ListConsumers(ctx).Info() {
			busy = busy || durable.NumPending > 0 || durable.NumAckPending > 0
		}
	}
	return busy, nil
}
