package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

func TestRetry_WhoseKeyHasChangedIsNotRun(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1, ends: invalid}))
		b.messages["a"].key = "other"
		b.send()
		b.judge()
	}, defers)
}

func TestRetry_IsNotSkippedForAStartThatWasSetSince(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		b.with(func(b *bed) { b.service.Skips = new(time.Now().Add(time.Hour)) })
		b.send()
		b.judge()
	}, defers)
}

func TestRetry_RunsAlthoughTheSweeperHasPassedItsTimestamp(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		require.NoError(b.t, b.try(message{id: "b", lane: "k"}))
		b.sweepAll()
		b.send()
		b.judge()
	}, defers)
}

func TestRetry_FromTheBackupWaitsForTheEndOfTheRestore(t *testing.T) {
	simulated(t, single, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1, ends: expired}))
		b.wait(time.Minute)
		b.restore()
		b.distrust()
		b.process()
		time.Sleep(time.Minute)
		require.Equal(b.t, held, b.fateOf(b.message("a")))
		b.endRestore()
		b.send()
		b.judge()
	}, defers)
}

func TestDeferral_KeepsMessagesApartThatDifferOnlyInTheirFingerprint(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		for _, content := range []string{"", "", "other"} {
			require.NoError(b.t, b.try(message{id: "b", lane: "k", content: content}))
		}
		require.EqualValues(b.t, 3, b.countDeferred())
	}, defers)
}

func TestHasDeferred_AnswersForOneOrderingKey(t *testing.T) {
	simulated(t, single, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		for key, expected := range map[string]bool{"k": true, "l": false} {
			has, err := b.process().core.HasDeferred(b.t.Context(), topic, key)
			require.NoError(b.t, err)
			require.Equal(b.t, expected, has)
		}
		b.failAt(call{method: "Inbox.Begin", number: 1}, refusal)
		_, err := b.process().core.HasDeferred(b.t.Context(), topic, "k")
		require.ErrorIs(b.t, err, errRefusal)
	}, defers)
}

func TestKeepOrder_DefersForASecondConsumerWhatTheFirstHasLetThrough(t *testing.T) {
	for _, f := range []fault{{}, outage, refusal, lostAnswer} {
		simulated(t, single, func(b *bed) {
			b.publish(message{id: "a", lane: "k"}, message{id: "copy", key: "a", lane: "k"})
			p := b.process()
			second := engine.NewTransactional(p.faulty, b.config.Config)
			b.failAt(call{method: "Deferring.Defer", number: 1}, f)
			for i, one := range b.queue {
				in := p.input(one, nil)
				p.pass(in)
				outcome, ended := second.KeepOrder(p.life, in.Message.Arrival, func() bool { return true })
				require.Equal(b.t, i == 1, ended)
				require.Equal(b.t, i == 1 && f.err == nil, outcome.Acks())
			}
			require.Equal(b.t, 1, b.callsOf("Deferring.Defer"))
		}, defers)
	}
}

var errUnhandled = &engine.UnhandledError{Reason: "no handler", Type: "refund"}

// typed is a message of a service.
type typed struct{ engine.Typed }

func (typed) KeyHasType() bool                  { return true }
func (typed) TypeNames() []string               { return nil }
func (typed) StandIn() dedup.Key                { return keyOf("stand-in") }
func (typed) Unhandled() *engine.UnhandledError { return errUnhandled }

func TestRetry_ThatTheNextDeploymentDoesNotWantIsKept(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		require.NoError(b.t, b.try(message{id: "a", lane: "k", typed: typed{}, fails: 1, ends: invalid}))
		b.with(func(b *bed) { b.messages["a"].unread = engine.ErrUnwanted })
		b.send()
		b.judge()
	}, defers)
}

func TestRetry_ThatCanBeReadAtLastTakesItsTurnAndShowsItsAge(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.distrust()
		b.wait(time.Hour)
		b.send(message{id: "a", lane: "k", place: 9, unread: errUnhandled}, message{id: "swept", age: 2 * time.Hour, unread: errUnhandled})
		require.NoError(b.t, b.try(message{id: "first", lane: "k", fails: 1, err: dedup.RetryAfter(errFlaky, time.Minute)}))
		b.mend("a")
		b.mend("swept")
		b.messages["swept"].ends = expired
		b.redrive()
		b.send()
		b.judge()
	}, defers)
}

func TestDeferral_OfAnotherConsumerIsNotUsedButDatesItsRetry(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.distrust()
		b.publish(message{id: "a", fails: 1, undated: true}, message{id: "b", undated: true, ends: expired})
		p := b.process()
		second := engine.NewTransactional(p.faulty, b.config.Config)
		_, outcome := second.Handle(p.life, p.input(b.queue[0], nil))
		require.ErrorIs(b.t, outcome.Err(), errFlaky)
		_, outcome = second.Handle(p.life, p.input(b.queue[1], &store.Due{Deferred: store.Deferred{Stamp: time.Now()}}))
		require.NoError(b.t, outcome.Err())
		require.Equal(b.t, expired, b.fateOf(b.message("b")))
	}, defers)
}

func TestLetter_ReturnsToTheLaneOfItsKey(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.describe = func(in *engine.Input) { // as with lanes, which know the key only of a message from the broker
			if in.Message.OrderingKey = nil; in.Message.Arrival.Due == nil {
				in.Message.Arrival.Key = "k"
			}
		}
		b.send(message{id: "a", lane: "k", place: 9, fails: 1, err: errDeclined})
		waiting(message{id: "b"})(b)
		b.mend("a")
		b.redrive()
		b.send()
		b.judge()
	}, defers)
}

func TestKeepOrder_QueuesACopyBesideTheMessageThatTheFirstConsumerHasDeferred(t *testing.T) {
	simulated(t, single, func(b *bed) {
		waiting(message{id: "a"})(b)
		require.NoError(b.t, b.holdClaim("a").Commit(b.t.Context()))
		b.publish(b.message("a"))
		p := b.process()
		in := p.input(b.queue[0], nil)
		p.pass(in)
		outcome, _ := engine.NewTransactional(p.faulty, b.config.Config).KeepOrder(p.life, in.Message.Arrival, func() bool { return true })
		require.True(b.t, outcome.Acks())
		require.EqualValues(b.t, 2, b.countDeferred())
	}, defers)
}

func (b *bed) countDeferred() int64 {
	all, err := b.store.Deferrals(b.t.Context())
	require.NoError(b.t, err)
	return all[0].Messages
}
