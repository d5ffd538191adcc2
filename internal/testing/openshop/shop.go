// Package openshop is a typed service with customers who keep ordering, for the console's demo and its tests in a browser. Its broker
// is Postgres, and its payment provider a fake. service.go has the service, and customers.go what they send.
//
// Its first orders leave each kind of trouble. Most causes are then fixed, so that a repair takes effect.
package openshop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// Shop is the running service.
type Shop struct {
	// Store is the service's.
	Store *postgres.Store

	pool    *pgxpool.Pool
	schema  string
	service *oncebox.Service[pgx.Tx]
	stripe  *fakeprovider.Server
	fixed   atomic.Bool
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Widen gives a pool enough connections for the shop.
func Widen(config *pgxpool.Config) { config.MaxConns = 10 }

// Open starts the shop in a migrated schema, and returns once its troubles are stored. It runs until Close.
func Open(ctx context.Context, pool *pgxpool.Pool, schema string) (_ *Shop, err error) {
	s := &Shop{pool: pool, schema: schema}
	if s.Store, err = postgres.New(pool, postgres.Config{Schema: schema}); err != nil {
		return nil, err
	}
	if s.stripe, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{}); err != nil {
		return nil, err
	}
	broker := sqlqueue.Broker{Create: true}
	broker.Subscriber.Schema = schema
	s.service = oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: schema}), oncebox.Config{
		Broker: broker, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.DiscardHandler),
	})
	opened := make(chan error, 2)
	s.service.Go(func(ctx context.Context) error {
		opened <- s.playFirstOrders(ctx)
		return s.keepOrdering(ctx)
	})
	ctx, s.stop = context.WithCancel(ctx)
	if err = s.wire(); err == nil {
		s.running.Go(func() { opened <- errors.Join(s.service.Run(ctx), errors.New("the service has stopped")) })
		err = <-opened
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("open the shop: %w", err)
	}
	return s, nil
}

// Close stops the service and its customers.
func (s *Shop) Close() {
	s.stop()
	s.running.Wait()
	s.stripe.Close()
}

// pause is the time between two looks at a fact.
const pause = 50 * time.Millisecond

// playFirstOrders returns when their troubles are stored, and last night's report is made.
func (s *Shop) playFirstOrders(ctx context.Context) error {
	receipts := s.table("receipts")
	_, err := s.pool.Exec(ctx, `CREATE TABLE `+receipts+` (LIKE `+s.table("orders")+` INCLUDING ALL); ALTER TABLE `+receipts+` ALTER uuid TYPE varchar(8)`)
	if err = cmp.Or(err, s.sendFirstOrders(ctx)); err != nil {
		return err
	}
	err = await.Until(ctx, pause, func() (bool, error) {
		facts, err := triage.Gather(ctx, roles.Of(s.Store), store.ReportsCurrent)
		var letters, unknown, parked int64
		for _, one := range facts.Whole.Consumers {
			letters, unknown, parked = letters+one.Letters, unknown+one.Unresolved, parked+one.Parked
		}
		return letters >= firstLetters && unknown > 0 && parked > 0 && facts.Outbox.Dead > 0 && len(triage.JobsOf(facts.Whole.Now, facts.Reports)) == 2, err
	})
	if err != nil {
		return err
	}
	s.fixed.Store(true)
	if _, err := s.pool.Exec(ctx, `ALTER TABLE `+receipts+` ALTER uuid TYPE text`); err != nil {
		return err
	}
	lastNight := time.Now().UTC().Add(-reportAt).Truncate(24 * time.Hour).Add(reportAt)
	_, err = repair.RunJob{Order: repair.Order{Who: "demo", Why: "the shop has opened since"}, Job: "daily-report", At: lastNight}.Do(ctx, roles.Of(s.Store))
	return err
}
