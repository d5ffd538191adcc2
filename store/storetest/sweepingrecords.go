package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// settled makes a record that has ended.
func (b bench) settled(claim store.RecordClaim, ending store.Ending) {
	b.t.Helper()
	require.NoError(b.t, b.Records.SettleRecord(b.t.Context(), b.own(claim), ending, nil))
}

func (b bench) recorded(claim store.RecordClaim, is bool) {
	b.t.Helper()
	held, err := b.Records.Find(b.t.Context(), claim.ID, "")
	require.NoError(b.t, err)
	require.Equal(b.t, is, held != nil)
}

var sweepingRecords = []fact{
	{"a record that has expired is refused as expired for a while, without its answer, and then forgotten", withBase | withRecords | withSweeping | withWatched, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		b.settled(claim, store.Ending{Answer: store.Answer{Code: 200, Body: []byte("answer")}})
		b.advance(25 * time.Hour)
		b.report(1, 0)
		require.Zero(t, b.sweep(store.SweepRecords))
		require.EqualValues(t, 1, b.sweep(store.SweepAnswers))
		require.Equal(t, dedup.Expired, b.verdict(claim))
		require.Equal(t, store.Answer{Code: 200, Omitted: store.OmittedAge}, b.find(claim).Answer)
		b.advance(24 * time.Hour)
		b.report(1, 0)
		require.EqualValues(t, 1, b.sweep(store.SweepRecords))
		b.recorded(claim, false)
	}},
	{"an answer that is kept for a shorter time goes first", withRecords | withSweeping, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		b.settled(claim, store.Ending{Answer: store.Answer{Code: 200, Body: []byte("answer")}, AnswerKept: time.Hour})
		require.Zero(t, b.sweep(store.SweepAnswers))
		b.advance(2 * time.Hour)
		require.EqualValues(t, 1, b.sweep(store.SweepAnswers))
		require.Equal(t, dedup.Replay, b.verdict(claim))
	}},
	{"an unknown outcome is never forgotten", withBase | withRecords | withSweeping | withWatched, func(t *testing.T, b bench) {
		unknown, silent, owned := recordOf(t, "unknown"), recordOf(t, "silent"), recordOf(t, "owned")
		b.settled(unknown, store.Ending{Class: dedup.ClassIndeterminate})
		b.own(silent)
		require.NoError(t, b.Records.ReleaseRecord(t.Context(), b.own(owned), store.Release{}))
		b.advance(400 * 24 * time.Hour)
		b.report(1, 0)
		require.Zero(t, b.sweep(store.SweepRecords))
		for _, claim := range []store.RecordClaim{unknown, silent, owned} {
			b.recorded(claim, true)
		}
	}},
	{"a released record whose message has not come back is forgotten", withBase | withRecords | withSweeping | withWatched, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		require.NoError(t, b.Records.ReleaseRecord(t.Context(), b.own(claim), store.Release{Repeatable: true}))
		b.advance(25 * time.Hour)
		b.report(1, 0)
		require.EqualValues(t, 1, b.sweep(store.SweepRecords))
		b.recorded(claim, false)
	}},
	{"a record is kept as long as its saga lives", withBase | withRecords | withSagas | withSweeping | withWatched, func(t *testing.T, b bench) {
		claim := recordOf(t, "1")
		claim.Saga = b.start("1")
		b.settled(claim, store.Ending{})
		b.advance(100 * 24 * time.Hour)
		b.report(1, 0)
		require.Zero(t, b.sweep(store.SweepRecords))
		b.end(claim.Saga)
		require.EqualValues(t, 1, b.sweep(store.SweepRecords))
	}},
	{"a saga is forgotten with its log when its retention is over since its end", withSagas | withSweeping, func(t *testing.T, b bench) {
		live, ended := b.start("live"), b.start("ended")
		b.end(ended)
		b.advance(23 * time.Hour)
		require.Zero(t, b.sweep(store.SweepSagas))
		b.advance(2 * time.Hour)
		require.EqualValues(t, 1, b.sweep(store.SweepSagas))
		b.noSaga(ended)
		b.saga(live)
		entries, err := b.Sagas.SagaLog(t.Context(), ended, 10)
		require.NoError(t, err)
		require.Empty(t, entries)
	}},
	{"counts of failed runs are forgotten with their claims", withUnits | withSweeping | withWatched, func(t *testing.T, b bench) {
		fail := func() int {
			settled, err := b.Inbox.Fail(t.Context(), store.Failure{Claim: claimOf(t, "1"), Class: dedup.ClassTransient, MaxAttempts: 9})
			require.NoError(t, err)
			return settled.Attempts
		}
		fail()
		require.Equal(t, 2, fail())
		b.advance(25 * time.Hour)
		b.report(1, 0)
		require.Positive(t, b.sweep(store.SweepRemains))
		require.Equal(t, 1, fail())
	}},
}

// end completes an instance.
func (b bench) end(id dedup.ClaimID) {
	b.t.Helper()
	_, err := b.Sagas.ChangeSaga(b.t.Context(), store.SagaLock{ID: id}, func(_ context.Context, found store.Saga) (store.SagaChange, error) {
		return store.SagaChange{
			State: store.SagaState{Status: store.SagaCompleted}, Definition: found.Definition, Data: found.Data,
			Event: "succeeded", Timer: store.SagaTimer{Remove: true},
		}, nil
	})
	require.NoError(b.t, err)
}
