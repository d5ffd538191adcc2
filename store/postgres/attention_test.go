package postgres_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// attending is a store with the roles of the tier Attention.
type attending interface {
	store.Watched
	store.Sagas
	store.Deferring
	store.ReportFinder
	store.ParkedCounter
	store.Retiring
	store.SagaTimers
	store.DeferralOperator
}

var _ attending = (*postgres.SQLStore)(nil)

func TestAttention_BothStoresAgree(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	onServer, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for name, st := range map[string]attending{"postgres": onServer, "memory": memory.New()} {
		t.Run(name+": reports are found by consumer and set", func(t *testing.T) { findsReports(t, st) })
		t.Run(name+": only a saga that nobody has pauses", func(t *testing.T) { tellsPauses(t, st) })
		t.Run(name+": only deferred messages that pause are made due", func(t *testing.T) { retriesDeferred(t, st) })
	}
	t.Run("a job's last run is current although its process is gone", func(t *testing.T) {
		_, err := db.Pool.Exec(t.Context(), `UPDATE `+db.Schema+`.report SET at = at - interval '1 hour' WHERE process::text < '03'`)
		require.NoError(t, err)
		require.Equal(t, []byte{3, 1}, processesOf(t, onServer, "nightly", store.ReportsCurrent))
	})
}

func processesOf(t *testing.T, st attending, consumer string, which store.ReportSet) (processes []byte) {
	t.Helper()
	reports, err := st.FindReports(t.Context(), consumer, which)
	require.NoError(t, err)
	for _, one := range reports {
		processes = append(processes, one.Process[0])
	}
	return processes
}

func findsReports(t *testing.T, st attending) {
	ctx := t.Context()
	for i, one := range []store.Settings{
		{Job: &store.JobReport{Last: store.JobRun{Ended: time.Now()}}}, {Job: &store.JobReport{}, Lease: time.Hour}, {Job: &store.JobReport{}}, {Braking: true},
	} {
		of := store.Consumer{Name: "nightly", Retention: time.Hour}
		if one.Job == nil {
			of.Name = "billing"
		}
		require.NoError(t, st.ReportConsumer(ctx, store.Report{Process: [16]byte{byte(i + 1)}, Consumer: of, Clock: time.Now(), Settings: one}))
	}
	require.Equal(t, []byte{4, 3, 2, 1}, processesOf(t, st, "", store.ReportsAll))
	require.Equal(t, []byte{3, 2, 1}, processesOf(t, st, "nightly", store.ReportsCurrent))
	require.Equal(t, []byte{4, 3, 2}, processesOf(t, st, "", store.ReportsDistinct))
	_, err := st.FindReports(ctx, "", "some")
	require.ErrorContains(t, err, "unknown set")

	require.ErrorIs(t, st.RetireJob(ctx, "billing", "ann", "test"), store.ErrNoJob)
	require.Error(t, st.RetireJob(ctx, "nightly", "ann", ""))
	require.NoError(t, st.RetireJob(ctx, "nightly", "ann", "test"))
	reports, err := st.FindReports(ctx, "nightly", store.ReportsCurrent)
	require.NoError(t, err)
	require.True(t, reports[0].Settings.Job.Retired)
}

func tellsPauses(t *testing.T, st attending) {
	ctx, key := t.Context(), dedup.Key{Scope: dedup.Global, ID: "1"}
	id, err := dedup.NewSagaID("checkout", key)
	require.NoError(t, err)
	state := store.SagaState{Status: store.SagaRunning, Step: "charge", Generation: 1}
	pauses := func(want bool, when string) {
		t.Helper()
		got, err := st.SagaPauses(ctx, id)
		require.NoError(t, err)
		require.Equal(t, want, got, when)
	}
	change := func(attempts int, timer store.SagaTimer) store.Saga {
		state.Attempts = attempts
		changed, err := st.ChangeSaga(ctx, store.SagaLock{ID: id}, func(context.Context, store.Saga) (store.SagaChange, error) {
			return store.SagaChange{State: state, Definition: 1, Data: []byte("{}"), Event: "test", Timer: timer}, nil
		})
		require.NoError(t, err)
		return changed
	}
	take := func() store.TakenSaga {
		taken, err := st.TakeSagas(ctx, store.SagaWanted{Name: "checkout", Definition: 1, Limit: 1, Lease: time.Hour})
		require.NoError(t, err)
		require.Len(t, taken, 1)
		return taken[0]
	}
	pauses(false, "missing")
	_, err = st.OpenSaga(ctx, store.SagaOpening{
		ID: id, Saga: store.Consumer{Name: "checkout", Retention: time.Hour}, Definition: 1, Key: key, State: state, Data: []byte("{}"),
	})
	require.NoError(t, err)
	require.NoError(t, st.PostponeSaga(ctx, take(), 0))
	pauses(true, "given back")
	take()
	pauses(false, "taken")
	change(1, store.SagaTimer{Set: true})
	pauses(true, "failed")
	take()
	pauses(false, "taken after a failure")
	change(0, store.SagaTimer{})
	pauses(false, "at its next step")
	extended := change(0, store.SagaTimer{Set: true, After: time.Hour})
	pauses(false, "its lease was extended")
	require.NoError(t, st.PostponeSaga(ctx, store.TakenSaga{Saga: extended, TimerVersion: extended.Version}, time.Hour))
	pauses(true, "given back after that")
}

func retriesDeferred(t *testing.T, st attending) {
	ctx := t.Context()
	lane := func(key string) brokenshop.Lane { return brokenshop.Lane{Consumer: "billing", Key: key} }
	put := func(message store.Deferred, delay time.Duration) {
		_, err := st.Defer(ctx, message, delay)
		require.NoError(t, err)
	}
	take := func() (claims []dedup.ClaimID) {
		taken, _, err := st.TakeDeferred(ctx, lane("a").Retrier(), 10, time.Hour)
		require.NoError(t, err)
		for _, one := range taken {
			claims = append(claims, one.ClaimID)
		}
		return claims
	}
	retry := func(order store.DeferralOrder) int64 {
		order.Consumer, order.Who, order.Why = cmp.Or(order.Consumer, "billing"), "ann", "test"
		count, err := st.RetryDeferred(ctx, order)
		require.NoError(t, err)
		return count
	}
	put(lane("running").Message(0), 0)
	require.Len(t, take(), 1)
	first, other := lane("a").Message(0), lane("b").Message(0)
	for _, one := range []store.Deferred{first, lane("a").Message(1), other} {
		put(one, time.Hour)
	}
	require.Zero(t, retry(store.DeferralOrder{Consumer: "mails"}))
	require.EqualValues(t, 2, retry(store.DeferralOrder{Dry: true}))
	require.Empty(t, take())
	require.EqualValues(t, 1, retry(store.DeferralOrder{ClaimID: other.ClaimID}))
	require.Equal(t, []dedup.ClaimID{other.ClaimID}, take())
	require.EqualValues(t, 1, retry(store.DeferralOrder{}))
	require.Equal(t, []dedup.ClaimID{first.ClaimID}, take())
}
