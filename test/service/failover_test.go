package service_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/migrations"
)

var promotions = flag.Int("promotions", 2, "how often a synchronous replica is promoted")

// replicated is a shop whose database has one address, which follows the primary. Its orders come from another database.
type replicated struct {
	*bed
	primary  atomic.Pointer[embedpg.Server]
	on       broker.Broker
	producer *shop[pgx.Tx]
	names    string
	sent     int

	// refuses makes the bank turn each transfer away, without an effect.
	refuses atomic.Bool

	mu        sync.Mutex // guards transfers
	transfers map[string]int
}

func replicate(t *testing.T, on broker.Broker) *replicated {
	other := setup(t)
	r := &replicated{on: on, names: own(""), producer: open(other, other.database(), other.config(on)), transfers: make(map[string]int)}
	first, err := embedpg.Start(t.Context(), embedpg.Config{Own: true, Settings: map[string]string{"synchronous_commit": "on"}})
	require.NoError(t, err)
	t.Cleanup(first.Stop)
	r.primary.Store(first)
	config, err := pgxpool.ParseConfig(first.DSN)
	require.NoError(t, err)
	config.MaxConns, config.ConnConfig.DialFunc = 12, func(ctx context.Context, network, _ string) (net.Conn, error) {
		now, _ := pgx.ParseConfig(r.primary.Load().DSN)
		return new(net.Dialer).DialContext(ctx, network, fmt.Sprint(now.Host, ":", now.Port))
	}
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return true } // the test's own queries are not repeated
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	require.NoError(t, pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error { return migrations.Up(t.Context(), conn.Conn(), migrations.Options{}) }))
	r.bed = &bed{t: t, db: &pgtest.DB{Pool: pool, Schema: migrations.DefaultSchema, DSN: first.DSN}}
	r.exec(bookTable)
	r.producer.start()
	return r
}

// deploy starts a process that bills each order, and pays it at a bank without idempotency keys.
func (r *replicated) deploy() *shop[pgx.Tx] {
	s := open(r.bed, r.database(), r.config(r.on))
	oncebox.Handle(s.Service, "billing"+r.names, "orders"+r.names, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error { return write(ctx, tx, "billed", o.OrderID) })
	oncebox.HandleLeased(s.Service, "paying"+r.names, "orders"+r.names, consumer.Manual(), func(_ context.Context, o OrderPlaced) (int, error) {
		if r.refuses.Load() {
			return 0, dedup.NotNow(dedup.NoEffect(dedup.RetryAfter(errors.New("the bank is closed"), time.Second)))
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.transfers[o.OrderID]++
		return 0, nil
	}, func(ctx context.Context, tx pgx.Tx, o OrderPlaced, _ int) error {
		return write(ctx, tx, "paid", o.OrderID)
	})
	s.start()
	return s
}

func (r *replicated) sell(orders int) {
	for range orders {
		r.sent++
		send(r.producer, "orders"+r.names, OrderPlaced{fmt.Sprint("o", r.sent), 1})
	}
}

func (r *replicated) booked(what string) []string {
	return slices.DeleteFunc(r.book(), func(line string) bool { return !strings.HasPrefix(line, what) })
}

// awaitFinished waits until the database knows that both consumers have acked all orders.
func (r *replicated) awaitFinished(s *shop[pgx.Tx]) {
	r.t.Helper()
	r.until("all is billed", func() bool { return len(r.booked("billed")) >= r.sent })
	r.until("all is paid or held", func() bool { return len(r.booked("paid"))+len(s.letters("paying"+r.names)) >= r.sent })
}

func (r *replicated) follower() *embedpg.Server {
	replica, err := r.primary.Load().Replica(r.t.Context(), embedpg.Config{Settings: map[string]string{"synchronous_commit": "on"}})
	require.NoError(r.t, err)
	r.t.Cleanup(replica.Stop)
	return replica
}

func (r *replicated) promote(replica *embedpg.Server) {
	r.primary.Load().Stop()
	require.NoError(r.t, replica.Promote(r.t.Context()))
	r.primary.Store(replica)
}

// awaitVerdict waits until the check of the present primary is over.
func (r *replicated) awaitVerdict(s *shop[pgx.Tx]) {
	r.t.Helper()
	st := roles.Of(s.Store())
	r.until("the server has its verdict", func() bool {
		state, err := servicestate.LoadRestore(r.t.Context(), st)
		return err == nil && state.Vouched().ID() == servicestate.ParseHome(servicestate.HomeOf(r.t.Context(), st)).ID()
	})
}

func (r *replicated) requireOnce() {
	r.t.Helper()
	billed := r.booked("billed")
	require.Len(r.t, billed, r.sent)
	require.Len(r.t, slices.Compact(slices.Sorted(slices.Values(billed))), r.sent)
	r.mu.Lock()
	defer r.mu.Unlock()
	for order, times := range r.transfers {
		require.Equal(r.t, 1, times, order)
	}
}

func onLogs(t *testing.T, test func(*testing.T, *replicated)) {
	t.Parallel()
	for _, name := range []string{"NATS", "Kafka"} {
		if on, has := brokers[name]; has {
			t.Run(name, func(t *testing.T) { test(t, replicate(t, on(t))) })
		}
	}
}

// lags returns a replica that lacks the last 20 of 25 orders.
func (r *replicated) lags(s *shop[pgx.Tx]) *embedpg.Server { return r.lagsAfter(s, func() {}) }

// lagsAfter is lags for a replica that also has what last does.
func (r *replicated) lagsAfter(s *shop[pgx.Tx], last func()) *embedpg.Server {
	replica := r.follower()
	r.sell(5)
	r.awaitFinished(s)
	r.until("the consumers' places are stored", func() bool {
		return len(r.column(`SELECT name FROM oncebox.consumer_contract WHERE name LIKE ' standing %' AND convert_from(terms, 'UTF8') LIKE '%"unread"%'`)) == 2
	})
	last()
	require.NoError(r.t, s.stop()) // its sign of life is later than the replica's start
	require.NoError(r.t, r.primary.Load().CatchUp(r.t.Context(), replica))
	require.NoError(r.t, replica.CutOff(r.t.Context()))
	return replica
}

func (r *replicated) hasFoundTheLoss(s *shop[pgx.Tx]) {
	r.t.Helper()
	r.awaitFinished(s)
	r.requireOnce()
	held := s.letters("paying" + r.names)
	require.GreaterOrEqual(r.t, len(held), 20)
	for _, one := range held {
		require.True(r.t, parked.IsRestored(one.Reason), one.Reason)
	}
	require.Contains(r.t, s.needs(), triage.FailoverLoss)
	require.Equal(r.t, 1, strings.Count(r.log.String(), "the database has lost writes"))
	_, err := repair.EndRestore{Order: asAnn}.Do(r.t.Context(), roles.Of(s.Store()))
	require.NoError(r.t, err)
	require.NotContains(r.t, s.needs(), triage.FailoverLoss)
}

func TestFailover_ToALaggingReplicaUnderLoadLosesNoOrderAndPaysNoneTwice(t *testing.T) {
	onLogs(t, func(_ *testing.T, r *replicated) {
		replica := r.lags(r.deploy())
		s := r.deploy()
		r.deploy()
		r.sell(20)
		r.awaitFinished(s)
		r.primary.Load().Stop()
		r.sell(20)
		r.promote(replica)
		r.sell(20)
		r.hasFoundTheLoss(s)
	})
}

func TestFailover_IsCheckedByAServiceThatStartsAfterIt(t *testing.T) {
	onLogs(t, func(t *testing.T, r *replicated) {
		replica := r.lags(r.deploy())
		s := r.deploy()
		r.sell(20)
		r.awaitFinished(s)
		require.NoError(t, s.stop())
		r.promote(replica)
		r.hasFoundTheLoss(r.deploy())
	})
}

func TestFailover_ToASynchronousReplicaHoldsNothingAndNeedsNobody(t *testing.T) {
	onLogs(t, func(t *testing.T, r *replicated) {
		s, other := r.deploy(), r.deploy()
		for range *promotions {
			replica := r.follower()
			r.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
			r.exec(`SELECT pg_reload_conf()`)
			r.until("it is synchronous", func() bool { return len(r.column(`SELECT '' FROM pg_stat_replication WHERE sync_state = 'sync'`)) == 1 })
			r.sell(20)
			r.awaitFinished(s)
			r.primary.Load().Stop()
			r.sell(10)
			r.promote(replica)
			r.awaitVerdict(s)
			r.sell(1)
			r.awaitFinished(s)
		}
		require.NoError(t, s.stop())
		require.NoError(t, other.stop())
		s = r.deploy()
		r.requireOnce()
		require.Len(t, r.booked("paid"), r.sent)
		require.Empty(t, s.needs())
		require.NotContains(t, r.log.String(), goneBackLine)
	})
}

func TestFailover_WhoseProcessesFindTheirLastCommitsNeedsNobody(t *testing.T) {
	r := replicate(t, brokers["NATS"](t))
	s := r.deploy()
	r.deploy()
	replica := r.follower()
	r.sell(5)
	r.awaitFinished(s)
	require.NoError(t, r.primary.Load().CatchUp(t.Context(), replica))
	r.promote(replica)
	r.sell(1)
	r.awaitFinished(s)
	r.requireOnce()
	require.Len(t, r.booked("paid"), r.sent)
	require.Empty(t, s.needs())
}

func TestFailover_ToAnAsynchronousReplicaThatNoProcessHasSeenHoldsPayments(t *testing.T) {
	r := replicate(t, brokers["NATS"](t))
	r.promote(r.lags(r.deploy()))
	s := r.deploy()
	r.sell(1)
	r.until("an operator is asked", func() bool { return strings.Contains(s.needs()[triage.GoneBack], "asynchronous replica") })
	require.Len(t, r.booked("billed"), r.sent)
	require.Len(t, r.booked("paid"), r.sent-1)
	_, err := repair.EndRestore{Order: asAnn}.Do(t.Context(), roles.Of(s.Store()))
	require.NoError(t, err)
	r.until("it is paid", func() bool { return len(r.booked("paid")) == r.sent })
	r.requireOnce()
}

func TestFailover_DuringARestoreIsCheckedLikeTheFirst(t *testing.T) {
	onLogs(t, func(t *testing.T, r *replicated) {
		s := r.deploy()
		for range 2 {
			replica := r.follower()
			require.NoError(t, replica.CutOff(t.Context()))
			r.sell(10)
			r.awaitFinished(s)
			r.promote(replica)
			r.sell(1)
			r.awaitFinished(s)
		}
		r.requireOnce()
		require.Equal(t, 2, strings.Count(r.log.String(), "the database has lost writes"))
	})
}

func TestFailover_ASnapshotUnderARunningServiceIsALoss(t *testing.T) {
	onLogs(t, func(t *testing.T, r *replicated) {
		s := r.deploy()
		snapshot, err := r.primary.Load().Snapshot(t.Context(), embedpg.Config{})
		require.NoError(t, err)
		t.Cleanup(snapshot.Stop)
		r.sell(20)
		r.awaitFinished(s)
		r.primary.Swap(snapshot).Stop()
		r.sell(1)
		r.hasFoundTheLoss(s)
	})
}

func TestFailover_ItsRestoreCannotEndWhileAConsumerIsUnchecked(t *testing.T) {
	r := replicate(t, brokers["NATS"](t))
	shipping := func() *shop[pgx.Tx] {
		s := open(r.bed, r.database(), r.config(r.on))
		oncebox.Handle(s.Service, "shipping"+r.names, "orders"+r.names, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error { return write(ctx, tx, "shipped", o.OrderID) })
		s.Configure(func(c *oncebox.Settings) { c.Beside = []string{"billing" + r.names, "paying" + r.names} })
		s.start()
		return s
	}
	s, other := r.deploy(), shipping()
	replica := r.follower()
	require.NoError(t, replica.CutOff(t.Context()))
	r.sell(3)
	r.awaitFinished(s)
	r.until("all is shipped", func() bool { return len(r.booked("shipped")) == r.sent })
	require.NoError(t, other.stop())
	r.promote(replica)
	r.awaitFinished(s)
	end := func() error {
		_, err := repair.EndRestore{Order: asAnn}.Do(t.Context(), roles.Of(s.Store()))
		return err
	}
	require.ErrorIs(t, end(), repair.ErrUnchecked)
	require.ErrorContains(t, end(), "shipping")
	shipping()
	r.until("all is shipped again", func() bool { return len(r.booked("shipped")) == r.sent })
	require.NoError(t, end())
}

func TestFailover_HoldsARetryThatHasPaidInTheLostWrites(t *testing.T) {
	r := replicate(t, brokers["NATS"](t))
	replica := r.lagsAfter(r.deploy(), func() {
		r.refuses.Store(true)
		r.sell(1)
		r.until("it is deferred", func() bool { return len(r.column(`SELECT '' FROM oncebox.inbox_deferred`)) == 1 })
	})
	r.refuses.Store(false)
	s := r.deploy()
	r.sell(20)
	r.awaitFinished(s)
	r.promote(replica)
	r.until("the loss is known", func() bool { return s.needs()[triage.FailoverLoss] != "" })
	r.until("the consumers are rewound, and the restore has ended", func() bool {
		_, err := repair.EndRestore{Order: asAnn}.Do(t.Context(), roles.Of(s.Store()))
		if err != nil {
			require.ErrorIs(t, err, repair.ErrUnchecked)
		}
		return err == nil
	})
	r.awaitFinished(s)
	r.requireOnce()
}
