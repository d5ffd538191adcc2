package engine_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

func TestObserve_RunsEveryMessageOnceAndMakesNoLetter(t *testing.T) {
	onEach(t, single|leased|direct|leasedCall, func(b *bed) {
		for _, m := range []message{{id: "a"}, {id: "copy", key: "a"}, {id: "other", key: "a", content: "other"}, {id: "keyless", unread: errNoKey}} {
			require.NoError(b.t, b.try(m))
		}
		require.ErrorIs(b.t, b.try(message{id: "b", fails: 1, err: errDeclined}), errDeclined)
		require.Equal(b.t, []string{"a", "a", "aother", "keyless"}, b.books())
		require.Empty(b.t, b.letters())

		b.with(enforces)
		require.NoError(b.t, b.try(message{id: "b"}))
		require.Contains(b.t, b.books(), "b", "a failed run has left no claim")
	}, observes)
}

func TestObserve_AcksNoMessageWhoseWritesAreNotCommitted(t *testing.T) {
	for _, f := range []fault{outage, refusal, cancelBefore} {
		onEach(t, single|leased, func(b *bed) {
			b.failAt(call{method: "Unit.Commit", number: 1}, f)
			require.ErrorIs(b.t, b.try(message{id: "a"}), f.err)
			require.Empty(b.t, b.books())
		}, observes)
	}
}

func TestObserve_IsNotStoppedByItsRecord(t *testing.T) {
	for _, method := range []string{"Records.Take", "Records.SettleRecord"} {
		simulated(t, leased, func(b *bed) {
			b.failAt(call{method: method, number: 1}, longRefusal)
			require.NoError(b.t, b.try(message{id: "a"}))
			b.judge()
		}, observes)
	}
}

func TestObserved_RunThatIsUnderWayIsAwaited(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", first: inTurn(func(ctx context.Context, _ *process) error {
			if b.way == single { // where the shadow claim comes with the first write
				require.NoError(b.t, b.store.Append(ctx, store.Message{Topic: "other"}))
			}
			enforces(b)
			b.config.BusyHold = 0
			other := b.start()
			defer other.cancel()
			b.publish(message{id: "copy", key: "a"})
			_, outcome := other.pass(other.input(b.queue[0], nil))
			require.ErrorIs(b.t, outcome.Err(), engine.ErrBusy)
			observes(b)
			return nil
		})}))
	}, observes)
}

func TestObserved_MessageWhoseEventsARouterPublishesRunsAgain(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.send(message{id: "a"})
		b.with(enforces, func(b *bed) { b.describe = func(in *engine.Input) { in.Publishes = true } })
		b.send(message{id: "a"})
		require.Equal(b.t, 2, b.runsOf("a"))
	}, observes)
}

func TestObserved_WithoutALeaseIsADuplicateUnderOne(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.send(message{id: "a"})
		b.with(enforces, func(b *bed) { b.way = leased })
		b.send(message{id: "a"})
		require.Equal(b.t, 1, b.runsOf("a"))
	}, observes)
}

func TestObserve_ReportsAWriteThatFailsAsTheHandlersFailure(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		require.ErrorIs(b.t, b.try(message{id: "a", first: settling(errFlaky)}), errFlaky)
		b.failAt(call{method: "Inbox.Begin", number: 1}, outage)
		require.ErrorIs(b.t, b.try(message{id: "b"}), store.ErrUnavailable)
		require.Empty(b.t, b.books())
	}, observes)
}

func TestObserved_MessageWaitsAloneWhileTheReportsCannotBeRead(t *testing.T) {
	for _, ways := range [][2]way{{single, single}, {leased, leased}, {single, leased}} {
		simulated(t, ways[0], func(b *bed) {
			b.send(message{id: "a"})
			b.with(enforces, func(b *bed) { b.way = ways[1] })
			b.failAt(call{method: "ReportFinder.FindReports", number: 1}, longRefusal)
			require.NoError(b.t, b.try(message{id: "new"}))
			require.ErrorIs(b.t, b.try(message{id: "a"}), store.ErrUnavailable)
			b.send(message{id: "a"})
			require.Equal(b.t, []int{1, 1}, []int{b.runsOf("a"), b.runsOf("new")})
			require.Zero(b.t, b.counted.Load(), "the wait is no attempt")
		}, observes)
	}
}

func TestObserved_MessageOfABatchWaitsForTheReportsToo(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.send(message{id: "a"})
		b.with(enforces, func(b *bed) { b.way = batch })
		b.failAt(call{method: "ReportFinder.FindReports", number: 1}, longRefusal)
		b.send(message{id: "new"}, message{id: "a"}, message{id: "last"})
		require.Equal(b.t, []int{1, 1, 1}, []int{b.runsOf("new"), b.runsOf("a"), b.runsOf("last")})
	}, observes)
}

func TestObserve_ReportsADuplicateThatHasRunAsHandled(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a"}))
		require.NoError(b.t, b.try(message{id: "copy", key: "a"}))
		require.Equal(b.t, engine.EventClaimed, b.lastEvent().Kind)
	}, observes)
}

func TestObserved_ReportsAreNotReadForEachMessage(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.send(message{id: "a"})
		b.with(enforces)
		b.failAt(call{}, fault{})
		for _, id := range []string{"b", "c", "d"} {
			require.NoError(b.t, b.try(message{id: id}))
		}
		require.Equal(b.t, 1, b.callsOf("ReportFinder.FindReports"))
	}, observes)
}
