package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

// patience is the timeout of the whole run.
const patience = 10 * time.Minute

// world is the simulation around the services. It is never killed.
type world struct {
	settings
	place
	bank            *fakeprovider.Server
	shop, inventory *service // their databases
	ordered, kills  atomic.Int64
}

// shopTables and inventoryTables are the business tables. They have no constraint that would hide a duplicate.
const (
	shopTables      = `CREATE TABLE confirmed (order_id text NOT NULL)`
	inventoryTables = `
CREATE TABLE stock (item text PRIMARY KEY, pieces int NOT NULL);
CREATE TABLE reservation (order_id text NOT NULL, item text NOT NULL, pieces int NOT NULL);
INSERT INTO stock SELECT 'item-' || n, %d FROM generate_series(0, %d) AS n`
)

func openWorld(ctx context.Context, s settings) (w *world, err error) {
	w = &world{settings: s, place: place{Run: fmt.Sprint("checkout_", time.Now().UnixNano()), Broker: s.broker}}
	if w.bank, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{}); err != nil {
		return nil, err
	}
	w.Provider = w.bank.URL
	if w.shop, err = openService(ctx, w.place, "shop"); err != nil {
		return nil, err
	}
	if w.inventory, err = openService(ctx, w.place, "inventory"); err != nil {
		return nil, err
	}
	if err := w.shop.migrate(ctx, shopTables); err != nil {
		return nil, err
	}
	if err := w.inventory.migrate(ctx, fmt.Sprintf(inventoryTables, w.stock(), items-1)); err != nil {
		return nil, err
	}
	for _, name := range topics {
		if err := w.shop.broker.Make(ctx, w.topic(name)); err != nil {
			return nil, fmt.Errorf("make topic: %w", err)
		}
	}
	return w, nil
}

// stock is how many pieces there are of each item: fewer than customers want.
func (w *world) stock() int { return 1 + w.orders/8 }

func (w *world) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, name := range topics {
		_ = w.shop.broker.Remove(ctx, w.topic(name))
	}
	for _, one := range []*service{w.shop, w.inventory} {
		_, _ = one.pool.Exec(ctx, `DROP SCHEMA `+one.schema+` CASCADE`)
		one.close()
	}
	w.bank.Close()
}

// run has customers order while services are killed, and checks the results when every saga has ended or
// is parked.
func (w *world) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errors.New("it takes too long"))
	defer cancel()
	checkout, err := newCheckout(w.shop)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	g, working := errgroup.WithContext(working)
	g.Go(func() error { return w.chaos(working) })
	g.Go(func() error { return w.sell(working, checkout) })
	g.Go(func() error { defer stop(); return w.watch(working) })
	if err := g.Wait(); err != nil {
		return err
	}
	b, err := w.doBooks(ctx, checkout)
	if err != nil {
		return err
	}
	return b.report()
}

// watch prints progress until every saga has ended or is parked.
func (w *world) watch(ctx context.Context) error {
	const limit = 1000
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		ordered := int(w.ordered.Load())
		parked, err := w.shop.store.ListSagas(ctx, "checkout", store.SagasParked, 0, limit)
		if err != nil {
			return err
		}
		live, err := w.shop.store.ListSagas(ctx, "checkout", store.SagasLive, 0, limit)
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "%4d orders, %3d under way, %2d parked, %3d processes killed\n", ordered, len(live), len(parked), w.kills.Load())
		// A saga with an unknown outcome may still be resolved automatically.
		unknown := slices.ContainsFunc(parked, func(one store.Saga) bool { return one.Status == store.SagaUnknown })
		if ordered == w.orders && len(live) == 0 && !unknown {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
