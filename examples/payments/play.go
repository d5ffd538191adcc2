package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/examples/internal/shop"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is the timeout of the whole run.
const patience = 10 * time.Minute

// play has orders paid by a worker that is killed at bad moments, and checks the results.
func play(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errors.New("it takes too long"))
	defer cancel()
	tables, err := shop.Open(ctx, "payments", "ONCEBOX_POSTGRES_DSN", noOrders)
	if err != nil {
		return err
	}
	defer tables.Close()
	st, err := postgres.New(tables.Pool, postgres.Config{Schema: tables.Schema})
	if err != nil {
		return err
	}
	victim := worker{make(chan chan struct{})}
	tills, err := openTills(ctx, victim)
	if err != nil {
		return err
	}
	told := post{Schema: tables.Schema, URLs: make(map[string]string)}
	for _, till := range tills {
		defer till.fake.Close()
		told.URLs[till.Name] = till.fake.URL + fakeprovider.Paths(till.Name)[0]
		if err := makeQueue(ctx, tables.Pool, till.Name); err != nil {
			return err
		}
	}

	g, working := errgroup.WithContext(ctx)
	working, stop := context.WithCancel(working)
	g.Go(func() error { return victim.run(working, told) })
	g.Go(func() error { defer stop(); return sendAll(working, tables.Pool, st, tills) })
	if err := g.Wait(); err != nil {
		return err
	}
	all, err := doBooks(ctx, tables.Pool, tills)
	if err != nil {
		return err
	}
	parked, resolved, err := countParked(ctx, st)
	if err != nil {
		return err
	}
	return report(os.Stdout, all, parked, resolved)
}

// sendAll sends the orders, one provider's after another's, and has an operator look at what is parked,
// until nothing is.
func sendAll(ctx context.Context, pool *pgxpool.Pool, st *postgres.Store, tills []till) error {
	for _, till := range tills {
		if err := send(pool, till.Name, till.orders...); err != nil {
			return err
		}
		if err := await(ctx, pool, till.Name); err != nil {
			return err
		}
	}
	bank := tills[len(tills)-1]
	for {
		parked, err := review(ctx, pool, st, bank)
		if parked == 0 || err != nil {
			return err
		}
		if err := await(ctx, pool, bank.Name); err != nil {
			return err
		}
	}
}

// noOrders prepares nothing: each provider has a queue of its own.
func noOrders(context.Context, *shop.Books) error { return nil }
