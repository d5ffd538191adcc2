package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
)

// peer is what is compared.
type peer struct {
	name string
	// open makes the peer's tables anew, and starts what works on atOnce instances at once.
	open   func(ctx context.Context, pool *pgxpool.Pool, atOnce int) (runner, error)
	atOnce int
	turns  map[float64][]figures // by the share that is undone
}

// runner is a peer at work.
type runner interface {
	// run starts an instance for each order, and returns when all have completed or are undone.
	run(ctx context.Context, all []order) error
	close() error
}

// figures are what a turn gives: instances a second, and what one costs.
type figures struct{ rate, trips, walBytes float64 }

func median(turns []figures) figures {
	sorted := slices.SortedFunc(slices.Values(turns), func(a, b figures) int { return cmp.Compare(a.rate, b.rate) })
	return sorted[len(sorted)/2]
}

// bed is the database. Each turn has a pool of its own.
type bed struct {
	dsn         string
	connections int
}

// maxWarmUp is how many orders go before those that are measured, but not more than these: they
// open the connections, and let statements be planned.
const maxWarmUp = 500

func (b *bed) turn(ctx context.Context, p *peer, atOnce, instances int, failing float64) (one figures, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", p.name, err)
		}
	}()
	pool, trips, err := openPool(ctx, b.dsn, b.connections)
	if err != nil {
		return one, err
	}
	defer pool.Close()
	if err := openShop(ctx, pool); err != nil {
		return one, err
	}
	at, err := p.open(ctx, pool, atOnce)
	if err != nil {
		return one, err
	}
	warmUp := min(instances, maxWarmUp)
	all := orders(warmUp+instances, failing)
	one, err = measure(ctx, pool, trips, at, all[:warmUp], all[warmUp:])
	if err := errors.Join(err, at.close()); err != nil {
		return one, err
	}
	return one, checkBooks(ctx, pool, all)
}

func measure(ctx context.Context, pool *pgxpool.Pool, trips *roundtrips.Counter, at runner, warmUp, all []order) (one figures, err error) {
	if err := at.run(ctx, warmUp); err != nil {
		return one, err
	}
	if _, err := pool.Exec(ctx, `CHECKPOINT`); err != nil {
		return one, err
	}
	before, err := walPosition(ctx, pool)
	if err != nil {
		return one, err
	}
	tripsBefore, began := trips.Count(), time.Now()
	if err := at.run(ctx, all); err != nil {
		return one, err
	}
	took, count := time.Since(began).Seconds(), float64(len(all))
	one.rate, one.trips = count/took, float64(trips.Count()-tripsBefore)/count
	after, err := walPosition(ctx, pool)
	one.walBytes = (after - before) / count
	return one, err
}

func walPosition(ctx context.Context, pool *pgxpool.Pool) (position float64, err error) {
	err = pool.QueryRow(ctx, `SELECT (pg_current_wal_insert_lsn() - '0/0')::float8`).Scan(&position)
	return position, err
}

// drop removes everything that a run has made.
func (b *bed) drop(ctx context.Context) error {
	pool, _, err := openPool(ctx, b.dsn, 1)
	if err != nil {
		return err
	}
	defer pool.Close()
	_, err = pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+shop+`, `+oursSchema+`, `+dbosSchema+` CASCADE`)
	return err
}
