package metrics_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// tiredStore counts looks, and does not answer while it hangs.
type tiredStore struct {
	*memory.Store
	looks atomic.Int64
	hangs atomic.Bool
}

func (s *tiredStore) Overview(ctx context.Context) (store.Overview, error) {
	s.looks.Add(1)
	if s.hangs.Load() {
		<-ctx.Done()
		return store.Overview{}, store.ErrUnavailable
	}
	return s.Store.Overview(ctx)
}

func TestStore_IsLookedAtOnceForAllScrapes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, registry := setup(t, metrics.Config{})
		st := &tiredStore{Store: memory.New()}
		require.NoError(t, m.WatchStore(st, metrics.StoreConfig{}))
		scrape := func() {
			var scrapes sync.WaitGroup
			for range 10 {
				scrapes.Go(func() { _, _ = registry.Gather() })
			}
			scrapes.Wait()
		}
		scrape()
		require.EqualValues(t, 1, st.looks.Load())
		require.InDelta(t, 1, gathered(t, registry)["oncebox_store_up"], 0)

		st.hangs.Store(true)
		time.Sleep(15 * time.Second)
		began := time.Now()
		scrape()
		require.Equal(t, 3*time.Second, time.Since(began))
		require.EqualValues(t, 2, st.looks.Load())
		all := gathered(t, registry)
		require.InDelta(t, 0, all["oncebox_store_up"], 0)
		require.NotContains(t, all, "oncebox_outbox_oldest_age_seconds", "what was true before may not be")
	})
}

func TestStore_TellsHowConsumersStand(t *testing.T) {
	t.Parallel()
	m, registry := setup(t, metrics.Config{})
	st := memory.New()
	require.NoError(t, m.WatchStore(st, metrics.StoreConfig{Every: time.Nanosecond}))
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	for _, shadow := range []bool{true, false} { // one name is one consumer
		billing := store.Consumer{Name: "billing", Retention: time.Hour, Shadow: shadow}
		require.NoError(t, st.ReportConsumer(t.Context(), store.Report{
			Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(-time.Hour), Settings: store.Settings{HandlerTimeout: 30 * time.Second},
		}))
		require.NoError(t, st.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: map[bool]string{true: "1"}[shadow]}))
	}
	st.Advance(10 * time.Minute)
	all := gathered(t, registry)
	require.InDelta(t, 2, all["oncebox_dead_letters_stored{consumer=billing}"], 0)
	require.InDelta(t, 30, all["oncebox_handler_timeout_seconds{consumer=billing}"], 0)
	require.InDelta(t, 3600, all["oncebox_consumer_behind_seconds{consumer=billing}"], 10)
	require.InDelta(t, 600, all["oncebox_consumer_report_age_seconds{consumer=billing}"], 10)
	require.Contains(t, all, "oncebox_sweep_last_success_timestamp_seconds{part=claims}")

	st.Advance(31 * 24 * time.Hour)
	require.NotContains(t, gathered(t, registry), "oncebox_consumer_report_age_seconds{consumer=billing}", "it is gone")
}

func TestMetrics_AreNamedAsPrometheusWants(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	m, registry := setup(t, metrics.Config{})
	require.NoError(t, m.WatchStore(st, metrics.StoreConfig{Timeout: time.Minute}))
	require.NoError(t, m.Pool(db.Pool))
	newShop(t, m, memory.New()).trade()
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}}))

	problems, err := testutil.GatherAndLint(registry)
	require.NoError(t, err)
	require.Empty(t, problems)

	all := gathered(t, registry)
	require.InDelta(t, 1, all["oncebox_store_up"], 0)
	require.Positive(t, all["oncebox_connections"])
	require.Positive(t, all["oncebox_pool_connections_max"])
	names := make(map[string]bool)
	for _, family := range families(t, registry) {
		names[strings.TrimSuffix(family.GetName(), "_total")] = true
	}
	require.Len(t, names, len(families(t, registry)), "in OpenMetrics the counter x_total and the gauge x are one")
}

func TestPool_IsWatchedOnce(t *testing.T) {
	t.Parallel()
	m, _ := setup(t, metrics.Config{})
	pool, err := pgxpool.New(t.Context(), "postgres://127.0.0.1:1/none")
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, m.Pool(pool))
	require.ErrorContains(t, m.Pool(pool), "duplicate")
	require.ErrorContains(t, m.Pool(nil), "missing")
	require.ErrorContains(t, m.WatchStore(nil, metrics.StoreConfig{}), "missing")
	require.ErrorContains(t, m.WatchStore(memory.New(), metrics.StoreConfig{Every: -1}), "Every")
}
