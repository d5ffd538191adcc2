package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func (b bench) retiring() store.ConsumerRetiring {
	role, _ := b.Inbox.(store.ConsumerRetiring)
	return role
}

func (b bench) retire(order store.RetireOrder) {
	b.t.Helper()
	order.Who, order.Why = "ann", "removed"
	require.NoError(b.t, b.retiring().RetireConsumer(b.t.Context(), order))
}

func retiringConsumers() []fact {
	return []fact{
		{"a consumer is retired until its next report", withRetiring | withWatched | withRepairs, func(t *testing.T, b bench) {
			b.tell(1, time.Time{})
			require.Error(t, b.retiring().RetireConsumer(t.Context(), store.RetireOrder{Consumer: billing.Name}), "it has no reason")
			b.retire(store.RetireOrder{Consumer: billing.Name, Dry: true})
			b.retire(store.RetireOrder{Consumer: "unknown"})
			require.False(t, b.reports(1)[0].Settings.Retired)
			b.retire(store.RetireOrder{Consumer: billing.Name, Detail: "all of it"})
			require.True(t, b.reports(1)[0].Settings.Retired)
			entries, err := b.Repairs.Repaired(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, []store.RepairEntry{{At: entries[0].At, Consumer: billing.Name, Verb: store.VerbRetire, Who: "ann", Why: "removed"}}, entries)
			b.tell(1, time.Time{})
			require.False(t, b.reports(1)[0].Settings.Retired)
		}},
		{"deferred messages go only if the order says so, each with an entry", withRetiring | withDeferring | withRepairs, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			b.putAside("2", "a", 0)
			b.retire(store.RetireOrder{Consumer: billing.Name})
			b.retire(store.RetireOrder{Consumer: "unknown", DropDeferred: true})
			require.Equal(t, 2, b.tend())
			b.retire(store.RetireOrder{Consumer: billing.Name, DropDeferred: true})
			require.Zero(t, b.tend())
			entries, err := b.Repairs.Repaired(t.Context(), 10)
			require.NoError(t, err)
			verbs := make(map[string]int)
			for _, one := range entries {
				verbs[one.Verb]++
			}
			require.Equal(t, 2, verbs[store.VerbDrop])
		}},
		{"a retrier is a sign of life", withRetiring | withDeferring | withWatched, func(t *testing.T, b bench) {
			b.tend()
			all, err := b.retiring().Retriers(t.Context())
			require.NoError(t, err)
			require.Len(t, all, 1)
			require.Equal(t, store.RetrierState{Consumer: billing.Name, Topic: deferredOf(t, "1", "a").Topic, At: all[0].At}, all[0])
			require.WithinDuration(t, b.now(), all[0].At, time.Minute)
		}},
	}
}
