package engine_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

// request makes one, and returns what its client is told.
func (b *bed) request(m message) (engine.Result, error) {
	b.publish(m)
	result, outcome := b.process().pass(b.process().callOf(b.queue[len(b.queue)-1]))
	return result, outcome.Err()
}

func TestEndpoint_LetsAnAnswerBeSentOnlyIfItsWritesHaveTheSameFate(t *testing.T) {
	for name, c := range map[string]struct {
		message
		fault          fault
		sent, recorded bool
		books          int
	}{
		"a success":                     {sent: true, recorded: true, books: 1},
		"a failure":                     {message: message{fails: 1}, sent: true},
		"a refusal":                     {message: message{fails: 1, err: errDeclined}, sent: true, recorded: true},
		"a refusal that is not stored":  {message: message{fails: 1, err: errDeclined}, fault: outage},
		"a refusal after its timeout":   {message: message{fails: 1, err: errDeclined, first: func(ctx context.Context, _ *process) error { <-ctx.Done(); return nil }}},
		"a failed statement":            {message: message{first: aborts}},
		"a failed write of Settle":      {message: message{first: settling(errFlaky)}},
		"a commit that is refused":      {fault: refusal},
		"a commit that meets an outage": {fault: outage},
		"a commit without an answer":    {fault: lostAnswer, books: 1},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, endpoint, func(b *bed) {
				b.failAt(call{method: "RecordUnit.Settle", number: 1}, c.fault)
				c.id = "a"
				result, err := b.request(c.message)
				require.Equal(b.t, []bool{c.sent, c.recorded}, []bool{result.Verdict == dedup.Proceed, result.Recorded})
				require.Equal(b.t, c.sent && c.books == 1, err == nil)
				require.Len(b.t, b.books(), c.books)
				require.Equal(b.t, 1, b.runsOf("a"))
			})
		})
	}
}

func TestEndpoint_RunsAgainAfterAConflict(t *testing.T) {
	simulated(t, endpoint, func(b *bed) {
		b.failAt(call{method: "RecordUnit.Settle", number: 1}, fault{err: store.ErrConflict})
		require.NoError(b.t, b.try(message{id: "a"}))
		b.judge()
	})
}

func TestEndpoint_WithoutAKeyRunsEachTime(t *testing.T) {
	simulated(t, endpoint, func(b *bed) {
		b.publish(message{id: "a"})
		for range 2 {
			result, outcome := b.process().pass(engine.Input{Run: b.process().runOf("a")})
			require.True(b.t, outcome.Acks())
			require.False(b.t, result.Recorded)
		}
		require.Equal(b.t, []string{"a", "a"}, b.books())
	})
}

func TestEndpoint_DuplicatesWaitForTheRunningRequest(t *testing.T) {
	for takes, told := range map[time.Duration]error{engine.DefaultBusyHold - instant: nil, engine.DefaultBusyHold + instant: engine.ErrBusy} {
		simulated(t, endpoint, func(b *bed) {
			b.publish(message{id: "a", takes: takes}, message{id: "copy", key: "a"}, message{id: "other", key: "a", content: "other"})
			p, results, outcomes := b.process(), make([]engine.Result, 3), make([]engine.Outcome, 3)
			var requests sync.WaitGroup
			for i, one := range b.queue {
				requests.Go(func() { results[i], outcomes[i] = p.pass(p.callOf(one)) })
				synctest.Wait()
			}
			_, err := p.leased.Lookup(b.t.Context(), keyOf("a"))
			require.ErrorIs(b.t, err, engine.ErrBusy)
			requests.Wait()
			require.Equal(b.t, []string{"a"}, b.books())
			require.ErrorIs(b.t, outcomes[1].Err(), told)
			require.Equal(b.t, told == nil, string(results[1].Answer.Body) == "a")
			require.False(b.t, outcomes[2].Acks())
		})
	}
}

func TestEndpoint_DoesNotRepeatALeasedRunWithAnUnknownOutcome(t *testing.T) {
	simulated(t, leasedCall, func(b *bed) {
		require.Error(b.t, b.try(message{id: "a", doubts: 1}))
		require.Error(b.t, b.try(message{id: "b", fails: 1}))
		b.with(func(b *bed) { b.way = endpoint })
		require.ErrorIs(b.t, b.try(message{id: "a"}), engine.ErrUnresolved)
		require.NoError(b.t, b.try(message{id: "b"}))
		require.Equal(b.t, []string{"b"}, b.books())
	})
}

func TestOwnerBound_KeyOfAnotherScopeGetsNeitherARunNorTheAnswer(t *testing.T) {
	onEach(t, leasedCall|endpoint, func(b *bed) {
		b.config.OwnerBound = true
		require.NoError(b.t, b.try(message{id: "a", scope: "ann"}))
		result, err := b.request(message{id: "copy", key: "a", scope: "bob"})
		require.ErrorIs(b.t, err, engine.ErrForeignKey)
		require.Zero(b.t, result.Answer)
		_, err = b.process().leased.Lookup(b.t.Context(), dedup.Key{Scope: "bob", ID: "a"})
		require.ErrorIs(b.t, err, engine.ErrUnknownKey)
		require.Equal(b.t, []string{"a"}, b.books())
	})
}

func TestEndpoint_ParksWhatARetryCouldRepeat(t *testing.T) {
	t.Run("writes that may have committed by themselves", func(t *testing.T) {
		simulated(t, endpoint, func(b *bed) {
			b.failAt(call{method: "RecordUnit.Rollback", number: 1}, fault{err: dedup.Permanent(store.ErrManagedTx)})
			require.ErrorIs(b.t, b.try(message{id: "a", fails: 1}), engine.ErrUnresolved)
			require.ErrorIs(b.t, b.try(message{id: "a"}), engine.ErrUnresolved)
		})
	})
	t.Run("the refused repeat of a leased run", func(t *testing.T) {
		simulated(t, leasedCall, func(b *bed) {
			toRepeat(b, message{})
			b.with(func(b *bed) { b.way = endpoint })
			require.ErrorIs(b.t, b.try(message{id: "copy", key: "a", fails: 1, err: errDeclined}), engine.ErrUnresolved)
		})
	})
}

func TestEndpoint_WaitsForTheRequestOfAnotherProcess(t *testing.T) {
	simulated(t, endpoint, func(b *bed) {
		b.publish(message{id: "a", takes: time.Second})
		other, first := b.start(), b.queue[0]
		defer other.cancel()
		other.others.Go(func() { other.pass(other.callOf(first)) })
		synctest.Wait()
		result, err := b.request(message{id: "copy", key: "a"})
		other.others.Wait()
		require.NoError(b.t, err)
		require.Equal(b.t, []any{dedup.Replay, "a"}, []any{result.Verdict, string(result.Answer.Body)})
		b.judge()
	})
}

func TestEndpoint_CommitsTheWritesOfSettleWithItsAnswer(t *testing.T) {
	simulated(t, endpoint, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", first: func(ctx context.Context, _ *process) error {
			return engine.Settle(ctx, func(ctx context.Context) error { return b.book(ctx, message{key: "later"}) })
		}}))
		require.Equal(b.t, []string{"a", "later"}, b.books())
	})
}

func TestEndpoint_LogsAFailureAndNoRefusal(t *testing.T) {
	for err, lines := range map[error]int{errFlaky: 1, errDeclined: 0} {
		var log strings.Builder
		simulated(t, endpoint, func(b *bed) {
			b.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			_, told := b.request(message{id: "a", first: func(context.Context, *process) error { return err }})
			require.Error(b.t, told)
		})
		require.Equal(t, lines, strings.Count(log.String(), "a request has failed, and is rolled back"), err)
	}
}
