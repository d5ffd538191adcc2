package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// keeping tests claims and letters that must be kept because something still relies on them.
var keeping = []fact{
	{"of a consumer that was never reported claims stay for the longest outage", withUnits | withSweeping, func(t *testing.T, b bench) {
		claim := claimOf(t, "1")
		b.finish(claim, "1")
		b.advance(outage)
		require.Zero(t, b.sweep(store.SweepClaims), "it may be down, with its backlog waiting")
		b.known(claim, true)
		b.advance(25 * time.Hour)
		require.EqualValues(t, 1, b.sweep(store.SweepClaims))
	}},
	{"what is left of distrusted claims is kept as long as ever", withUnits | withRecords | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		b.finish(claimOf(t, "1"), "1")
		b.settled(recordOf(t, "2"), store.Ending{})
		b.advance(time.Hour)
		b.report(1, 0)
		require.NoError(t, b.Repairs.Distrust(t.Context(), store.DistrustOrder{Consumer: billing.Name, Who: "ann", Why: "restored"}))
		require.Zero(t, b.sweep(store.SweepClaims), "a message without a time stamp has nothing else")
		require.Zero(t, b.sweep(store.SweepRecords))
		b.known(claimOf(t, "1"), true)
		now, err := b.Inbox.Now(t.Context())
		require.NoError(t, err)
		require.WithinDuration(t, now, b.forgotten(), time.Minute)
	}},
	{"what was undone since never runs, however old its letter gets", withUnits | withOutbox | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		letter := b.undone(claimOf(t, "do"))
		b.advance(25 * time.Hour)
		b.report(1, 0)
		b.sweep(store.SweepClaims)
		b.sweep(store.SweepRemains)
		b.refused(redrive(letter), store.ErrClaimTaken, "undone")
		b.refused(asNew(letter), store.ErrClaimTaken, "undone")
	}},
	{"a failure that is told late does not hide that the intent was undone", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
		letter := b.undone(claimOf(t, "do"))
		_, err := b.Inbox.Fail(t.Context(), failure(claimOf(t, "do"), dedup.ClassTransient))
		require.NoError(t, err)
		b.refused(redrive(letter), store.ErrClaimTaken, "undone")
	}},
	{"a letter is left alone while a compensation relies on its failure", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
		letter := b.bury(claimOf(t, "do"))
		unit := b.take(claimOf(t, "undo"))
		require.Equal(t, dedup.Failed, b.also(unit, claimOf(t, "do")).Record.Status)
		b.refused(redrive(letter), store.ErrClaimTaken, inProgress)
		require.NoError(t, unit.Rollback(t.Context()))
		b.redriven(redrive(letter))
	}},
}

// keepingForSagas is about records that a live saga may ask for.
var keepingForSagas = []fact{
	{"an answer is kept as long as its saga lives", withRecords | withSagas | withSweeping, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		claim.Saga = b.start("1")
		b.settled(claim, store.Ending{Answer: store.Answer{Code: 200, Body: []byte("answer")}})
		b.advance(25 * time.Hour)
		require.Zero(t, b.sweep(store.SweepAnswers), "it holds what the step has changed")
		b.end(claim.Saga)
		require.EqualValues(t, 1, b.sweep(store.SweepAnswers))
	}},
	{"a redriven record still belongs to its saga", withBase | withRecords | withOutbox | withSagas | withSweeping | withWatched | withRepairs, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		claim.Saga = b.start("1")
		b.redriven(redrive(b.buryRecord(b.own(claim), dedup.ClassPermanent)))
		b.advance(100 * 24 * time.Hour)
		b.report(1, 0)
		require.Zero(t, b.sweep(store.SweepRecords))
		b.recorded(claim, true)
	}},
}

// undone dead-letters the claim's message, and commits a compensation that relies on the failure.
func (b bench) undone(claim store.Claim) store.StoredLetter {
	b.t.Helper()
	letter := b.bury(claim)
	unit := b.take(claimOf(b.t, "undo"))
	require.Equal(b.t, dedup.Failed, b.also(unit, claim).Record.Status)
	require.NoError(b.t, unit.Commit(b.t.Context()))
	return letter
}
