package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func (b bench) lifecycle() store.Lifecycle {
	role, _ := b.Inbox.(store.Lifecycle)
	return role
}

// peek reads a claim in the transaction of another.
func (b bench) peek(claim store.Claim) (*store.Held, time.Time) {
	b.t.Helper()
	unit, _, err := b.Inbox.Begin(b.t.Context(), claimOf(b.t, "reader"))
	require.NoError(b.t, err)
	held, forgotten, err := b.lifecycle().PeekClaim(unit.Context(b.t.Context()), claim)
	require.NoError(b.t, err)
	require.NoError(b.t, unit.Rollback(b.t.Context()))
	return held, forgotten
}

func pausingAndRebuilding() []fact {
	return []fact{
		{"a contract is saved with its entry in the trail, or neither is", withLifecycle | withRepairs | withWatched, func(t *testing.T, b bench) {
			b.tell(1, time.Time{})
			entry := store.TrailEntry{Consumer: billing.Name, Verb: "pause", Who: "ann", Why: "wrong rates"}
			for revision := range int64(2) {
				found, err := b.lifecycle().Contract(t.Context(), " state")
				require.NoError(t, err)
				require.Equal(t, revision, found.Revision)
				next := store.Contract{Consumer: " state", Revision: revision + 1, Terms: []byte(`{"a": 1}`)}
				require.Error(t, b.lifecycle().SaveAudited(t.Context(), next, store.TrailEntry{Consumer: billing.Name, Verb: "pause"}), "it has no reason")
				require.NoError(t, b.lifecycle().SaveAudited(t.Context(), next, entry))
				require.ErrorIs(t, b.lifecycle().SaveAudited(t.Context(), next, entry), store.ErrConflict)
				found, err = b.lifecycle().Contract(t.Context(), " state")
				require.NoError(t, err)
				require.Equal(t, next, found)
				news, stop := b.lifecycle().WatchContract(t.Context(), " state", revision, time.Millisecond)
				b.hears(news)
				stop()
			}
			entries, err := b.Repairs.Repaired(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 2)
			require.Equal(t, store.RepairEntry{At: entries[0].At, Consumer: billing.Name, Verb: "pause", Who: "ann", Why: "wrong rates"}, entries[0])
		}},
		{"a watch of a contract hears of a later save", withLifecycle, func(t *testing.T, b bench) {
			for revision := range int64(2) {
				news, stop := b.lifecycle().WatchContract(t.Context(), " state", revision, watchEvery)
				require.NoError(t, b.saveContract(contractOf(" state", revision+1, "orders")))
				b.hears(news)
				stop()
			}
		}},
		{"claims go only in a sweep", withLifecycle, func(t *testing.T, b bench) {
			require.False(t, b.Expires, "a store whose claims expire must not have the role store.Lifecycle")
		}},
		{"appending nothing sends nothing, as for a muted handler", withLifecycle | withUnits | withOutbox, func(t *testing.T, b bench) {
			b.commit("1")
			require.Empty(t, b.reader().read())
		}},
		{"a peek finds another consumer's claim by name, also a timed or a failed one", withLifecycle | withUnits, peeksAtOthers},
		{"a peek tells a deferred message from a swept claim", withLifecycle | withUnits | withDeferring, func(t *testing.T, b bench) {
			b.putAside("1", "a", 0)
			held, _ := b.peek(claimOf(t, "1"))
			require.NotNil(t, held)
			require.False(t, held.Record.Status.Terminal())
			b.finishDue(b.takeDue("1")[0])
			held, _ = b.peek(claimOf(t, "1"))
			require.Nil(t, held)
		}},
		{"a consumer that is spared keeps its timed claims", withLifecycle | withUnits | withSweeping, func(t *testing.T, b bench) {
			claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: b.now()})
			b.finish(claim, "1")
			b.sweepSparing()
			held, _ := b.peek(claim)
			require.NotNil(t, held)
		}},
		{"a consumer that is spared keeps its records", withLifecycle | withRecords | withSweeping, func(_ *testing.T, b bench) {
			claim := b.answered("1", store.Ending{})
			b.sweepSparing()
			b.recorded(claim, true)
		}},
		{"a peek sees only a claim that has committed", withLifecycle | withUnits, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			_, _, err := b.lifecycle().PeekClaim(t.Context(), claim)
			require.ErrorIs(t, err, store.ErrNoTx)
			unit, _, err := b.Inbox.Begin(t.Context(), claim)
			require.NoError(t, err)
			held, forgotten := b.peek(claim)
			require.Nil(t, held)
			require.Zero(t, forgotten)
			require.NoError(t, unit.Commit(t.Context()))
			held, _ = b.peek(claim)
			require.Equal(t, dedup.Completed, held.Record.Status)
		}},
		{"a consumer that is spared keeps its claims beyond any outage", withLifecycle | withUnits | withSweeping, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.advance(2 * outage)
			for _, dry := range []bool{true, false} {
				done, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 1000, Outage: outage, Spare: "mail\n" + billing.Name, Dry: dry})
				require.NoError(t, err)
				require.Zero(t, done.Removed)
			}
			require.Zero(t, b.forgotten())
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			held, forgotten := b.peek(claim)
			require.Nil(t, held)
			require.WithinDuration(t, b.forgotten(), forgotten, 0)
		}},
	}
}

// sweepSparing sweeps all parts long after the retention, but spares billing.
func (b bench) sweepSparing() {
	b.t.Helper()
	b.advance(2 * outage)
	for _, part := range store.SweepParts() {
		for done := false; !done; {
			swept, err := b.Sweeping.Sweep(b.t.Context(), store.SweepOrder{Part: part, Rows: 1000, Outage: outage, Spare: billing.Name})
			require.NoError(b.t, err)
			done = swept.Done
		}
	}
}

func peeksAtOthers(t *testing.T, b bench) {
	peek := func(claim store.Claim) *store.Held {
		claim.Consumer.Retention = 0 // a rebuild knows only the name
		held, _ := b.peek(claim)
		return held
	}
	timed := claimFor(t, shipping, dedup.Key{Scope: dedup.Global, ID: "1", At: b.now()})
	require.Nil(t, peek(timed), "the consumer has never run")
	b.finish(timed, "1")
	dead := claimFor(t, shipping, dedup.Key{Scope: dedup.Global, ID: "2"})
	_, err := b.Inbox.Fail(t.Context(), failure(dead, dedup.ClassPermanent))
	require.NoError(t, err)
	for status, claim := range map[dedup.Status]store.Claim{dedup.Completed: timed, dedup.Failed: dead} {
		held := peek(claim)
		require.NotNil(t, held)
		require.Equal(t, status, held.Record.Status)
	}
}
