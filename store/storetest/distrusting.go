package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func distrusting() []fact {
	order := store.DistrustOrder{Consumer: billing.Name, Who: "ann", Why: "restored a backup"}
	return []fact{
		{"a store that tells distrusted claims from swept ones does so inside a unit too", withUnits | withRepairs | withDistrusting, func(t *testing.T, b bench) {
			role := b.Inbox.(store.Distrusting)
			b.finish(claimOf(t, "1"), "1")
			unit, _, err := b.Inbox.Begin(t.Context(), claimOf(t, "2"))
			require.NoError(t, err)
			defer func() { require.NoError(t, unit.Rollback(t.Context())) }()
			until, err := role.Distrusted(unit.Context(t.Context()), billing)
			require.NoError(t, err)
			require.Zero(t, until)
			require.NoError(t, b.Repairs.Distrust(t.Context(), order))
			until, err = role.Distrusted(unit.Context(t.Context()), billing)
			require.NoError(t, err)
			require.WithinDuration(t, b.now(), until, time.Minute)
		}},
		{"what a consumer has done before an instant can be distrusted, and the claims that are there stay", withUnits | withSweeping | withRepairs, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "1")
			now := b.now()
			early := order
			early.Until = now.Add(-time.Hour)
			require.NoError(t, b.Repairs.Distrust(t.Context(), early))
			require.WithinDuration(t, now.Add(-time.Hour), b.forgotten(), time.Millisecond)
			require.NoError(t, b.Repairs.Distrust(t.Context(), order))
			require.WithinDuration(t, now, b.forgotten(), time.Minute)
			require.NoError(t, b.Repairs.Distrust(t.Context(), early))
			require.WithinDuration(t, now, b.forgotten(), time.Minute, "it is never taken back")
			b.known(claimOf(t, "1"), true)
			entries, err := b.Repairs.Repaired(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, store.RepairEntry{
				At: entries[0].At, Consumer: billing.Name, Verb: store.VerbDistrust, Who: "ann", Why: "restored a backup",
			}, entries[0])
		}},
		{"a consumer that is unknown is said to be none", withRepairs, func(t *testing.T, b bench) {
			require.ErrorIs(t, b.Repairs.Distrust(t.Context(), order), store.ErrNoConsumer)
			require.ErrorContains(t, b.Repairs.Distrust(t.Context(), store.DistrustOrder{Consumer: billing.Name}), "Who")
		}},
	}
}
