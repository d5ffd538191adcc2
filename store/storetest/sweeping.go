package storetest

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// outage is the longest one that sweepers allow for here.
const outage = 10 * 24 * time.Hour

// sweep goes through a part and returns how many rows it has forgotten.
func (b bench) sweep(part store.SweepPart) (removed int64) {
	b.t.Helper()
	for {
		done, err := b.Sweeping.Sweep(b.t.Context(), store.SweepOrder{Part: part, Rows: 1000, Outage: outage, Tombstones: 24 * time.Hour})
		require.NoError(b.t, err)
		require.False(b.t, done.Busy)
		removed += done.Removed
		if done.Done {
			return removed
		}
	}
}

// report means that billing was given messages of the age, by the store's clock.
func (b bench) report(process byte, age time.Duration) {
	b.t.Helper()
	now, err := b.Inbox.Now(b.t.Context())
	require.NoError(b.t, err)
	require.NoError(b.t, b.Watched.ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{process}, Consumer: billing, Stamp: now.Add(-age), Clock: now,
	}))
}

func (b bench) forgotten() time.Time {
	b.t.Helper()
	until, err := b.Sweeping.Forgotten(b.t.Context(), billing)
	require.NoError(b.t, err)
	return until
}

// known expects that the claim is there, or not.
func (b bench) known(claim store.Claim, is bool) {
	b.t.Helper()
	unit, held, err := b.Inbox.Begin(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Equal(b.t, is, held != nil)
	if unit != nil {
		require.NoError(b.t, unit.Rollback(b.t.Context()))
	}
}

func sweeping() []fact {
	return slices.Concat([]fact{
		{"a claim is forgotten when its retention is over, and not before", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.advance(23 * time.Hour)
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepClaims))
			require.Zero(t, b.forgotten())
			b.known(claim, true)
			b.advance(2 * time.Hour)
			b.report(1, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			b.known(claim, false)
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			require.WithinDuration(t, now.Add(-billing.Retention), b.forgotten(), 2*time.Minute)
		}},
		{"of a consumer that is behind the claims stay that its backlog needs", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.advance(5 * 24 * time.Hour)
			b.report(1, 0)
			b.report(2, 5*24*time.Hour)
			require.Zero(t, b.sweep(store.SweepClaims), "of several processes the one counts that is furthest behind")
			b.known(claim, true)
			b.report(2, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
		}},
		{"of a consumer that is silent they stay for the longest outage", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			b.finish(claim, "1")
			b.report(1, 0)
			b.advance(outage)
			require.Zero(t, b.sweep(store.SweepClaims))
			b.advance(25 * time.Hour)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			require.False(t, b.forgotten().IsZero())
		}},
		{"a claim is kept as long as its dead letter", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			_, err := b.Inbox.Fail(t.Context(), store.Failure{
				Claim: claimOf(t, "1"), Class: dedup.ClassPermanent, MaxAttempts: 1,
				Letter: store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "1").ID, Topic: "orders", Payload: []byte("1")},
			})
			require.NoError(t, err)
			b.advance(25 * time.Hour)
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepClaims))
			b.known(claimOf(t, "1"), true)
		}},
		{"claims with a stable time are forgotten by the day", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Truncate(time.Millisecond)})
			b.finish(claim, "1")
			b.report(1, 0)
			require.Zero(t, b.sweep(store.SweepDays))
			b.advance(40 * 24 * time.Hour)
			b.report(1, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepDays))
			b.known(claim, false)
		}},
		{"a dry order counts what would be forgotten and leaves it", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "1")
			b.advance(25 * time.Hour)
			b.report(1, 0)
			done, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 1, Outage: outage, Dry: true})
			require.NoError(t, err)
			require.Equal(t, store.Swept{Removed: 1, Done: true}, done)
			require.Zero(t, b.forgotten())
			b.known(claimOf(t, "1"), true)
		}},
		{"many sweepers forget each claim once", withUnits | withSweeping | withWatched, manySweep},
		{"an order that is wrong is refused", withSweeping, func(t *testing.T, b bench) {
			for _, wrong := range []store.SweepOrder{{Rows: 1}, {Part: "all", Rows: 1}, {Part: store.SweepClaims}, {Part: store.SweepClaims, Rows: 1, Outage: -1}} {
				_, err := b.Sweeping.Sweep(t.Context(), wrong)
				require.Error(t, err)
			}
		}},
	}, sweepingRecords, keeping, keepingForSagas)
}

func manySweep(t *testing.T, b bench) {
	const claims = 200
	for i := range claims {
		b.finish(claimOf(t, string(rune('a'+i%26))+string(rune('a'+i/26))), "1"+string(rune('a'+i%26))+string(rune('a'+i/26)))
	}
	b.advance(25 * time.Hour)
	b.report(1, 0)
	var removed atomic.Int64
	var sweepers sync.WaitGroup
	for range 4 {
		sweepers.Go(func() {
			for {
				done, err := b.Sweeping.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10, Outage: outage})
				removed.Add(done.Removed)
				if err != nil || done.Done {
					assert.NoError(t, err)
					return
				}
			}
		})
	}
	sweepers.Wait()
	require.EqualValues(t, claims, removed.Load()+b.sweep(store.SweepClaims))
}
