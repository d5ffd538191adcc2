package metrics_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestConsumer_OutcomesStartAtZeroAndDeferredFailuresAreCounted(t *testing.T) {
	t.Parallel()
	m, registry := setup(t, metrics.Config{})
	m.Consumer(t.Context(), consumer.Event{Kind: consumer.EventFailed, Consumer: "c"})
	m.Consumer(t.Context(), consumer.Event{Kind: consumer.EventFailed, Consumer: "c", Deferred: true})
	all := gathered(t, registry)
	require.Subset(t, all, map[string]float64{
		"oncebox_deliveries_total{consumer=c,outcome=stale}": 0, "oncebox_deliveries_total{consumer=c,outcome=deferred}": 0,
		"oncebox_deliveries_total{consumer=c,outcome=failed}": 2, "oncebox_failures_deferred_total{consumer=c}": 1,
	})
	require.NotContains(t, all, "oncebox_lanes_braking{consumer=c}", "it has no lanes")
}

func TestLanes_ABusySubscriptionDoesNotHideOneThatBrakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, registry := setup(t, metrics.Config{})
		deliver := func(found consumer.Lanes) {
			m.Consumer(t.Context(), consumer.Event{Kind: consumer.EventClaimed, Consumer: "c", Lanes: found})
		}
		shows := func(age, waiting, used, braking float64) {
			t.Helper()
			require.Subset(t, gathered(t, registry), map[string]float64{
				"oncebox_lanes_floor_age_seconds{consumer=c}": age, "oncebox_lanes_waiting_keys{consumer=c}": waiting,
				"oncebox_lanes_window_used_ratio{consumer=c}": used, "oncebox_lanes_braking{consumer=c}": braking,
			})
		}
		deliver(consumer.Lanes{Oldest: time.Minute, Waiting: 32, Filled: 1, Braking: true})
		time.Sleep(20 * time.Second)
		deliver(consumer.Lanes{Oldest: time.Second, Filled: 0.25})
		deliver(consumer.Lanes{}) // a retry of a deferred message
		shows(60, 32, 1, 1)
		time.Sleep(time.Hour)
		shows(1, 0, 0.25, 0)
	})
}

// deferringStore has a fixed answer.
type deferringStore struct {
	metrics.Store
	store.DeferralReader
	all []store.Deferrals
}

func (s deferringStore) Deferrals(context.Context) ([]store.Deferrals, error) { return s.all, nil }

func TestStore_DeferralsOfNamesBeyondTheLimitAreMerged(t *testing.T) {
	t.Parallel()
	m, registry := setup(t, metrics.Config{MaxNames: 1})
	one := store.Deferrals{Messages: 9, Keys: 4, Held: 1, Behind: 3, Oldest: time.Hour, Overdue: time.Minute, Unretried: time.Second}
	all := []store.Deferrals{{Consumer: "idle"}, one, one}
	all[1].Consumer, all[2].Consumer = "a", "b"
	require.NoError(t, m.WatchStore(deferringStore{Store: memory.New(), all: all}, metrics.StoreConfig{}))
	require.Subset(t, gathered(t, registry), map[string]float64{
		"oncebox_deferred_messages{consumer=idle}": 0, "oncebox_deferred_messages{consumer=other}": 18, "oncebox_deferred_keys{consumer=other}": 8,
		"oncebox_held_keys{consumer=other}": 2, "oncebox_held_messages{consumer=other}": 6, "oncebox_deferred_oldest_age_seconds{consumer=other}": 3600,
		"oncebox_deferred_overdue_seconds{consumer=other}": 60, "oncebox_deferred_unretried_seconds{consumer=other}": 1,
	})
}

func TestLanes_TheBrakeOfADeferralEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, registry := setup(t, metrics.Config{})
		m.Consumer(t.Context(), consumer.Event{Kind: consumer.EventFailed, Consumer: "c", Lanes: consumer.Lanes{Braking: true}})
		m.Consumer(t.Context(), consumer.Event{Kind: consumer.EventClaimed, Consumer: "c"})
		time.Sleep(time.Minute)
		require.Subset(t, gathered(t, registry), map[string]float64{"oncebox_lanes_braking{consumer=c}": 0})
	})
}
