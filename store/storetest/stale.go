package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func (b bench) staleness() store.Staleness {
	role, _ := b.Inbox.(store.Staleness)
	return role
}

// noteStale notes a message of each version, an hour apart.
func (b bench) noteStale(entity string, versions ...int64) {
	b.t.Helper()
	for _, version := range versions {
		b.passTime(time.Hour)
		require.NoError(b.t, b.staleness().NoteStale(b.t.Context(), ofVersion(b.t, "any", entity, version)))
	}
}

// staleEntities expects those entities, in that order.
func (b bench) staleEntities(which store.StaleQuery, entities ...string) []store.StaleEntity {
	b.t.Helper()
	all, err := b.staleness().StaleEntities(b.t.Context(), which, 10)
	require.NoError(b.t, err)
	require.Len(b.t, all, len(entities))
	for i, name := range entities {
		require.Equal(b.t, idOf(name), all[i].Entity, name)
	}
	return all
}

func (b bench) resetVersions(order store.VersionOrder, want int64) {
	b.t.Helper()
	order.Consumer, order.Who, order.Why = billing.Name, "ann", "wrong clock"
	for _, order.Dry = range []bool{true, false} {
		count, err := b.staleness().ResetVersions(b.t.Context(), order)
		require.NoError(b.t, err)
		require.Equal(b.t, want, count)
	}
}

func staleMessages() []fact {
	return []fact{
		{"AreCountedUntilTheVersionRises", withStaleness | withUnits, func(t *testing.T, b bench) {
			b.turnOf(ofVersion(t, "1", "a", 9), true)
			b.turnOf(ofVersion(t, "2", "b", 9), true)
			b.noteStale("a", 1, 2, 2, 3, 9)
			b.noteStale("b", 1)
			b.noteStale("unknown", -1)
			all := b.staleEntities(store.StaleQuery{}, "b", "a")
			require.Equal(t, []any{"billing", int64(9), int64(3), int64(3)}, []any{all[1].Consumer, all[1].Applied, all[1].Version, all[1].Messages})
			b.staleEntities(store.StaleQuery{Consumer: "billing", Messages: 3}, "a")
			b.staleEntities(store.StaleQuery{Lasting: 2 * time.Hour}, "a")
			b.staleEntities(store.StaleQuery{Since: all[0].LastAt}, "b")
			b.staleEntities(store.StaleQuery{Consumer: "other"})

			b.turnOf(ofVersion(t, "3", "a", 10), true)
			b.staleEntities(store.StaleQuery{}, "b")
			b.noteStale("a", 3)
			require.EqualValues(t, 1, b.staleEntities(store.StaleQuery{}, "a", "b")[0].Messages)
			b.staleEntities(store.StaleQuery{Lasting: time.Hour})
		}},
		{"AResetFreesOnlyTheChosenEntitiesAndIsRecorded", withStaleness | withVersioned | withUnits | withRepairs, func(t *testing.T, b bench) {
			foreign := claimFor(t, store.Consumer{Name: "other", Retention: day}, dedup.Key{Scope: dedup.Global, ID: "1"})
			foreign.Entity, foreign.Version = idOf("foreign"), 9
			for _, claim := range []store.Claim{foreign, ofVersion(t, "1", "a", 9), ofVersion(t, "2", "b", 9)} {
				b.turnOf(claim, true)
			}
			b.noteStale("a", 1)
			_, err := b.staleness().ResetVersions(t.Context(), store.VersionOrder{Consumer: "billing", Who: "ann", Why: "chooses nothing"})
			require.Error(t, err)
			b.resetVersions(store.VersionOrder{Entity: foreign.Entity}, 0)
			b.resetVersions(store.VersionOrder{Entity: idOf("a")}, 1)
			require.Zero(t, b.turnOf(ofVersion(t, "3", "a", 1), true))
			b.turnOf(ofVersion(t, "4", "a", 9), true)
			b.staleEntities(store.StaleQuery{})
			b.applied("b", 9)

			b.resetVersions(store.VersionOrder{All: true}, 2)
			require.Zero(t, b.turnOf(ofVersion(t, "5", "b", 2), true))
			require.True(t, b.turnOf(ofVersion(t, "6", "b", 1), true).Stale)
			b.applied("foreign", 9)
			entries, err := b.Repairs.Repaired(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 2)
			require.Equal(t, store.RepairEntry{
				At: entries[1].At, Consumer: "billing", ClaimID: idOf("a"), Verb: store.VerbResetVersions, Who: "ann", Why: "wrong clock",
			}, entries[1])
		}},
	}
}
