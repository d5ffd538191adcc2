package postgres_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const ringDay = 24 * time.Hour

// stopClock lets the schema's clock stand still at a time.
func stopClock(t *testing.T, db *pgtest.DB, at time.Time) {
	t.Helper()
	inSchema(t, db, `CREATE OR REPLACE FUNCTION %[1]s.clock() RETURNS timestamptz LANGUAGE sql VOLATILE AS $$SELECT '`+at.Format(time.RFC3339Nano)+`'::timestamptz$$`)
}

// nextRound returns the next midnight at which the ring of claims begins again.
func nextRound() time.Time {
	const round = 64 * int64(ringDay/time.Second)
	return time.Unix((time.Now().Unix()/round+1)*round, 0).UTC()
}

// claimings are the ways to take a claim. Each commits it, and reports whether it was free.
func claimings(t *testing.T, st *postgres.Store) map[string]func(store.Claim) bool {
	ctx, others := t.Context(), 0
	other := func() store.Claim {
		others++
		return claimOf(t, dedup.Key{ID: fmt.Sprint("other ", others)})
	}
	isFree := func(held *store.Held, err error) bool {
		require.NoError(t, err)
		require.True(t, held == nil || held.Record.Status == dedup.Completed, "it is taken for in flight")
		return held == nil
	}
	alone := func(claim store.Claim) bool {
		unit, held, err := st.Begin(ctx, claim)
		if unit != nil {
			require.NoError(t, unit.Commit(ctx))
		}
		return isFree(held, err)
	}
	return map[string]func(store.Claim) bool{
		"alone":   alone,
		"waiting": func(claim store.Claim) bool { claim.Wait = time.Second; return alone(claim) },
		"in a batch": func(claim store.Claim) bool {
			batch, held, err := st.BeginBatch(ctx, []store.Claim{other(), claim})
			require.NoError(t, err)
			require.NoError(t, batch.Commit(ctx))
			return isFree(held[1], nil)
		},
		"beside another": func(claim store.Claim) bool {
			unit := begin(t, st, other())
			held, err := st.ClaimAlso(unit.Context(ctx), claim)
			require.NoError(t, unit.Commit(ctx))
			return isFree(held, err)
		},
	}
}

func TestRing_IntentIsClaimedOnceOnEachLimitOfItsAge(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now, ways := nextRound(), claimings(t, st)
	stopClock(t, db, now)
	ages := []time.Duration{0, time.Millisecond} // the first and the last table
	for _, limit := range []time.Duration{postgres.RingMaxAge - time.Hour, postgres.RingMaxAge} {
		ages = append(ages, limit-time.Millisecond, limit, limit+time.Millisecond)
	}
	taken := make(map[string]store.Claim)
	for way, take := range ways {
		for _, age := range ages {
			name := fmt.Sprintf("taken %s at an age of %v", way, age)
			taken[name] = claimOf(t, dedup.Key{ID: name, At: now.Add(-age)})
			require.True(t, take(taken[name]), name)
		}
	}
	for _, later := range []time.Duration{-time.Millisecond, time.Millisecond, time.Hour + time.Millisecond} {
		stopClock(t, db, now.Add(later))
		for way, take := range ways {
			for name, claim := range taken {
				require.False(t, take(claim), "%s, and again %s after %v", name, way, later)
			}
		}
	}
}

func TestRing_IntentMayBeExactlyADayAhead(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now := nextRound()
	stopClock(t, db, now)
	for way, take := range claimings(t, st) {
		require.True(t, take(claimOf(t, dedup.Key{ID: way, At: now.Add(ringDay)})), way)
	}
	early := claimOf(t, dedup.Key{ID: "early", At: now.Add(ringDay + time.Millisecond)})
	_, _, err := st.Begin(t.Context(), early)
	require.ErrorIs(t, err, store.ErrFutureTime)
	_, _, err = st.BeginBatch(t.Context(), []store.Claim{claimOf(t, dedup.Key{ID: "other"}), early})
	require.ErrorIs(t, err, store.ErrFutureTime)
}

func TestRing_DayIsEmptiedOnlyWhenItsLastIntentIsAnHourTooOldForIt(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	midnight := nextRound()
	stopClock(t, db, midnight)
	for _, at := range []time.Time{midnight.Add(-ringDay), midnight.Add(-time.Second), midnight} {
		require.NoError(t, begin(t, st, claimOf(t, dedup.Key{ID: "1", At: at})).Commit(t.Context()))
	}
	closed := midnight.Add(-time.Second + postgres.RingMaxAge + time.Hour)
	for _, step := range []struct {
		now  time.Time
		left map[string]int
	}{
		{closed, map[string]int{"63": 2, "0": 1}},
		{closed.Add(time.Millisecond), map[string]int{"0": 1}},
		{closed.Add(time.Second + time.Millisecond), map[string]int{}},
	} {
		stopClock(t, db, step.now)
		require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: step.now, Clock: step.now}))
		inSchema(t, db, `UPDATE %[1]s.sweep SET done_at = NULL`)
		for swept := (store.Swept{}); !swept.Done; {
			var err error
			swept, err = st.Sweep(t.Context(), sweepOrder(store.SweepDays))
			require.NoError(t, err)
		}
		require.Equal(t, step.left, db.Counts(t, `SELECT day::text, count(*)::int FROM %s GROUP BY day`, "claims"), step.now)
	}
}
