package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is the timeout of the whole run.
const patience = 10 * time.Minute

// world is the simulation around the services. It is never killed.
type world struct {
	Shop
	Place
	settings
	bank           *fakeprovider.Server
	pools          map[string]*pgxpool.Pool // by service
	sagas          store.Sagas
	fates          sync.Map // by order
	ordered, kills atomic.Int64
}

// shopTables and depotTables are the business tables. They have no constraint that would hide a duplicate.
const (
	shopTables  = `CREATE TABLE confirmed (order_id text NOT NULL)`
	depotTables = `
CREATE TABLE stock (item text PRIMARY KEY, pieces int NOT NULL);
CREATE TABLE reservation (order_id text NOT NULL, item text NOT NULL, pieces int NOT NULL);
INSERT INTO stock SELECT 'item-' || n, %d FROM generate_series(0, %d) AS n`
)

func openWorld(ctx context.Context, shop Shop, s settings) (w *world, err error) {
	w = &world{Shop: shop, settings: s, Place: Place{Run: fmt.Sprint("checkout_", time.Now().UnixNano()), Broker: s.broker}, pools: make(map[string]*pgxpool.Pool)}
	if w.bank, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{OnCharge: func(made fakeprovider.Charge) { go w.confirm(ctx, made) }}); err != nil {
		return nil, err
	}
	w.Provider = w.bank.URL
	if w.Webhooks, err = freeAddress(ctx); err != nil {
		return nil, err
	}
	tables := map[string]string{"shop": shopTables, "depot": fmt.Sprintf(depotTables, w.stock(), items-1)}
	for name := range shop.Services {
		if w.pools[name], err = w.Pool(ctx, name); err != nil {
			return nil, err
		}
		err = w.pools[name].AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
			if err := migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: w.Name(name)}); err != nil {
				return err
			}
			_, err := conn.Exec(ctx, tables[name], pgx.QueryExecModeSimpleProtocol)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	w.sagas, err = postgres.New(w.pools["shop"], postgres.Config{Schema: w.Name("shop")})
	return w, err
}

// stock is how many pieces there are of each item: fewer than customers want.
func (w *world) stock() int { return 1 + w.orders/8 }

func (w *world) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for name, pool := range w.pools {
		_, _ = pool.Exec(ctx, `DROP SCHEMA `+w.Name(name)+` CASCADE`)
		pool.Close()
	}
	w.bank.Close()
}

// run has customers order while services are killed, and checks the results when every saga has ended or
// is parked.
func (w *world) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errors.New("it takes too long"))
	defer cancel()
	start, err := w.Open(ctx, w.Place)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	g, working := errgroup.WithContext(working)
	g.Go(func() error { return w.chaos(working) })
	g.Go(func() error { return w.sell(working, start) })
	g.Go(func() error { defer stop(); return w.watch(working) })
	if err := g.Wait(); err != nil {
		return err
	}
	b, err := w.doBooks(ctx)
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
		parked, err := w.sagas.ListSagas(ctx, "checkout", store.SagasParked, 0, limit)
		if err != nil {
			return err
		}
		live, err := w.sagas.ListSagas(ctx, "checkout", store.SagasLive, 0, limit)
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
