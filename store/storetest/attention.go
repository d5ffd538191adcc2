package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// These facts are about the roles that show an operator what waits, and that end a wait.

func showingDeferrals() []fact {
	return []fact{
		{"deferred messages are counted by lane and age", withDeferring | withDeferralReader, countsDeferrals},
		{"a consumer stays listed when its deferred messages are gone", withDeferring | withDeferralReader, func(t *testing.T, b bench) {
			b.tend()
			b.putAside("1", "a", 0)
			b.finishDue(b.takeDue("1")[0])
			require.Equal(t, store.Deferrals{Consumer: billing.Name}, b.deferrals())
		}},
		{"a lane shows the dead letter that holds it", withUnits | withDeferring | withDeferralReader, func(t *testing.T, b bench) {
			b.tend()
			order := b.buryInLane("1", "a")
			b.putAside("2", "a", 0)
			all := b.deferrals()
			require.EqualValues(t, 1, all.Held)
			require.EqualValues(t, 1, all.Behind)
			require.Equal(t, order.Letter, b.deferredState("2").HeldBy)
		}},
		{"tending one topic counts the messages of all", withDeferring, func(t *testing.T, b bench) {
			b.putAside("1", "a", time.Hour)
			for range 2 {
				count, err := b.deferring().TendDeferred(t.Context(), store.Retrier{Consumer: billing, Topic: "other"}, time.Hour, 100)
				require.NoError(t, err)
				require.Equal(t, 1, count)
			}
		}},
		{"lanes are listed by their next try, and held ones last", withUnits | withDeferring | withLanes, listsLanes},
		{"a retry makes only the first of a waiting lane due", withDeferring | withDeferralOperator, retriesDeferred},
	}
}

func (b bench) deferrals() store.Deferrals {
	b.t.Helper()
	all, err := inInbox[store.DeferralReader](b).Deferrals(b.t.Context())
	require.NoError(b.t, err)
	require.Len(b.t, all, 1)
	return all[0]
}

func (b bench) deferredState(id string) store.DeferredState {
	b.t.Helper()
	found, err := inInbox[store.DeferralReader](b).FindDeferred(b.t.Context(), claimOf(b.t, id).ID)
	require.NoError(b.t, err)
	require.Len(b.t, found, 1)
	return found[0]
}

func countsDeferrals(t *testing.T, b bench) {
	b.tend()
	b.putAside("1", "a", time.Hour)
	b.advance(2 * time.Hour)
	b.putAside("2", "a", 0)
	b.putAside("3", "b", day)
	all := b.deferrals()
	require.Equal(t, billing.Name, all.Consumer)
	require.EqualValues(t, 3, all.Messages)
	require.EqualValues(t, 2, all.Keys)
	require.Equal(t, claimOf(t, "1").ID, all.RetryingClaim)
	require.Equal(t, 2*time.Hour, all.Oldest.Round(time.Hour))
	require.Equal(t, time.Hour, all.Overdue.Round(time.Hour))
	require.Equal(t, time.Hour, all.Unretried.Round(time.Hour))

	b.takeDue("1")
	first, second := b.deferredState("1"), b.deferredState("2")
	require.True(t, first.Taken)
	require.EqualValues(t, 1, first.Behind)
	require.EqualValues(t, 1, second.Ahead)
	require.Equal(t, claimOf(t, "1").ID, second.First)
	require.Zero(t, second.Due)
}

// laneLister is what `oncebox deferred list` needs.
type laneLister interface {
	ListLanes(ctx context.Context, consumer string, limit int) ([]store.DeferredLane, error)
}

func listsLanes(t *testing.T, b bench) {
	ctx, lister := t.Context(), inInbox[laneLister](b)
	order := b.buryInLane("held", "a")
	b.putAside("late", "b", day)
	b.putAside("behind", "b", 0)
	soon := deferredOf(t, "soon", "c")
	soon.Metadata = map[string]string{"ce_type": "OrderPlaced"}
	for range 2 {
		_, err := b.Inbox.Fail(ctx, store.Failure{Claim: claimOf(t, "soon"), Class: dedup.ClassTransient, MaxAttempts: 5, Letter: store.DeadLetter{Consumer: billing, ClaimID: soon.ClaimID}})
		require.NoError(t, err)
	}
	_, err := b.deferring().Defer(ctx, soon, time.Hour)
	require.NoError(t, err)
	all, err := lister.ListLanes(ctx, "", 10)
	require.NoError(t, err)
	require.Len(t, all, 3)
	require.Equal(t, []any{soon.ClaimID, billing.Name, soon.Topic, "OrderPlaced", 2}, []any{all[0].First, all[0].Consumer, all[0].Topic, all[0].Type, all[0].Attempts})
	require.Equal(t, time.Hour, all[0].Due.Sub(all[0].Now).Round(time.Hour))
	require.Equal(t, []any{claimOf(t, "late").ID, int64(1)}, []any{all[1].First, all[1].Behind})
	require.Equal(t, order.Letter, all[2].HeldBy)
	for consumer, want := range map[string]int{billing.Name: 1, shipping.Name: 0} {
		some, err := lister.ListLanes(ctx, consumer, 1)
		require.NoError(t, err)
		require.Len(t, some, want)
	}
	_, err = lister.ListLanes(ctx, "", 1001)
	require.Error(t, err)
}

func retriesDeferred(t *testing.T, b bench) {
	b.putAside("taken", "c", 0)
	b.takeDue("taken")
	b.putAside("1", "a", day)
	b.putAside("2", "a", day)
	b.putAside("3", "b", day)
	operator := inInbox[store.DeferralOperator](b)
	count, err := operator.RetryDeferred(t.Context(), store.DeferralOrder{Consumer: billing.Name, ClaimID: claimOf(t, "3").ID, Who: "ann", Why: "fixed"})
	if !b.permitted(err) {
		return
	}
	require.EqualValues(t, 1, count)
	count, err = operator.RetryDeferred(t.Context(), store.DeferralOrder{Consumer: billing.Name, Dry: true})
	require.NoError(t, err)
	require.EqualValues(t, 1, count)
	_, err = operator.RetryDeferred(t.Context(), store.DeferralOrder{Consumer: billing.Name})
	require.Error(t, err, "the order has no reason")
	b.takeDue("3")
	count, err = operator.RetryDeferred(t.Context(), store.DeferralOrder{Consumer: billing.Name, Who: "ann", Why: "fixed"})
	require.NoError(t, err)
	require.EqualValues(t, 1, count)
	b.takeDue("1")
}

func attention() []fact {
	return []fact{
		{"reports are found by consumer and set, newest first", withWatched | withReportFinder, findsReports},
		{"a job is retired until its next report", withWatched | withJobRetiring, retiresJob},
		{"parked messages are counted up to a time, except dead ones and those behind them", withOutbox | withParkedCounter, countsParked},
		{"a saga pauses only while no runner has it", withSagas | withSagaTimers, sagaPauses},
	}
}

func findsReports(t *testing.T, b bench) {
	for i, one := range []struct {
		consumer    store.Consumer
		concurrency int
	}{{shipping, 1}, {billing, 1}, {billing, 2}, {billing, 2}} {
		b.advance(time.Hour)
		require.NoError(t, b.Watched.ReportConsumer(t.Context(), store.Report{
			Process: [16]byte{byte(i + 1)}, Consumer: one.consumer, Clock: b.now(), Settings: store.Settings{Concurrency: one.concurrency},
		}))
	}
	finder := inInbox[store.ReportFinder](b)
	processes := func(consumer string, which store.ReportSet) (found []byte) {
		reports, err := finder.FindReports(t.Context(), consumer, which)
		require.NoError(t, err)
		for _, one := range reports {
			found = append(found, one.Process[0])
		}
		return found
	}
	require.Equal(t, []byte{4, 3, 2, 1}, processes("", store.ReportsAll))
	require.Equal(t, []byte{4, 1}, processes("", store.ReportsCurrent))
	require.Equal(t, []byte{4, 2, 1}, processes("", store.ReportsDistinct))
	require.Equal(t, []byte{1}, processes(shipping.Name, store.ReportsAll))
	_, err := finder.FindReports(t.Context(), "", "unknown")
	require.Error(t, err)
}

func retiresJob(t *testing.T, b bench) {
	report := func() {
		require.NoError(t, b.Watched.ReportConsumer(t.Context(), store.Report{
			Process: [16]byte{1}, Consumer: billing, Clock: b.now(), Settings: store.Settings{Front: "schedule", Job: &store.JobReport{Schedule: "@daily"}},
		}))
	}
	report()
	retiring := inInbox[store.Retiring](b)
	if !b.permitted(retiring.RetireJob(t.Context(), billing.Name, "ann", "replaced")) {
		return
	}
	require.True(t, b.reports(1)[0].Settings.Job.Retired)
	require.ErrorIs(t, retiring.RetireJob(t.Context(), "unknown", "ann", "replaced"), store.ErrNoJob)
	report()
	require.Error(t, retiring.RetireJob(t.Context(), billing.Name, "ann", ""), "the order has no reason")
	require.False(t, b.reports(1)[0].Settings.Job.Retired)
}

func countsParked(t *testing.T, b bench) {
	dead := failed(2, "b", "dead")
	dead.Dead = true
	b.park(failed(1, "a", "retried"))
	b.park(dead, failed(3, "b", "behind"))
	counter, now := inInbox[store.ParkedCounter](b), b.now()
	count, since, err := counter.CountParkedUntil(t.Context(), now.Add(-time.Hour))
	require.NoError(t, err)
	require.Zero(t, count)
	require.Zero(t, since)
	count, since, err = counter.CountParkedUntil(t.Context(), now.Add(time.Hour))
	require.NoError(t, err)
	require.EqualValues(t, 1, count)
	require.WithinDuration(t, now, since, patience)
}

func sagaPauses(t *testing.T, b bench) {
	pauses := func(id dedup.ClaimID) bool {
		paused, err := inInbox[store.SagaTimers](b).SagaPauses(t.Context(), id)
		require.NoError(t, err)
		return paused
	}
	require.False(t, pauses(sagaOf(t, "missing").ID))
	id := b.start("1")
	b.takeSaga()
	require.False(t, pauses(id))
	b.change(id, func(c *store.SagaChange) { c.State.Attempts, c.Timer = 1, store.SagaTimer{Set: true, After: time.Hour} })
	require.True(t, pauses(id))
	b.advance(2 * time.Hour)
	taken := b.takeSaga()
	require.False(t, pauses(id))
	b.postpone(taken, time.Hour)
	require.True(t, pauses(id))
}
