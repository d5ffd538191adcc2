package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// These tests are about intents whose earlier runs are expired, erased or lost.

func TestEndpoint_RunsAnExpiredKeyAgainOnlyIfItIsToldTo(t *testing.T) {
	simulated(t, endpoint, func(b *bed) {
		b.send(message{id: "a"}, message{id: "in time", key: "a"})
		require.Equal(b.t, []string{"a"}, b.books())
		b.wait(retention)
		b.send(message{id: "late", key: "a"})
		require.Equal(b.t, []string{"a", "a"}, b.books())
	}, renewsExpired)
}

func TestLookup_FindsARecordWhoseKeyIsWithheld(t *testing.T) {
	simulated(t, leasedCall, func(b *bed) {
		b.config.WithholdKeys = true
		b.send(message{id: "a", scope: "ann"})
		b.with(func(b *bed) { b.config.WithholdKeys = false })
		result, err := b.process().leased.Lookup(b.t.Context(), dedup.Key{Scope: "ann", ID: "a"})
		require.NoError(b.t, err)
		require.Equal(b.t, "a", string(result.Answer.Body))
	})
}

func TestDeferral_DoesNotHideThatAMessageMayHaveRun(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.send(message{id: "old"})
		b.sweepAll()
		require.NoError(b.t, b.try(message{id: "a", lane: "k", fails: 1}))
		require.NoError(b.t, b.try(message{id: "copy", key: "old", lane: "k", age: retention + time.Hour, ends: unknown}))
		b.send()
		b.judge()
	}, defers)
}

func TestLetter_OfAnUnreadMessageFromBeforeASweepIsTooOld(t *testing.T) {
	for name, c := range map[string]struct {
		message
		cutoffFails bool
		want        store.Prospect
	}{
		"a late copy":             {message{age: retention + time.Hour, unread: errNoKey}, false, store.TooOld},
		"with a long reason":      {message{age: retention + time.Hour, unread: errors.New(strings.Repeat("é", store.MaxReasonBytes))}, false, store.TooOld},
		"with an unknown cutoff":  {message{age: retention + time.Hour, unread: errNoKey}, true, store.TooOld},
		"a young one":             {message{age: time.Minute, unread: errNoKey}, false, store.NoKey},
		"young, unknown cutoff":   {message{age: time.Minute, unread: errNoKey}, true, store.NoKey},
		"one without a timestamp": {message{undated: true, unread: errNoKey}, false, store.NoKey},
	} {
		onEach(t, single|leased, func(b *bed) {
			b.send(message{id: "old"})
			b.sweepAll()
			if c.id, c.ends = "copy", invalid; c.cutoffFails {
				b.failAt(call{method: "Forgetting.Forgotten", number: 1}, longRefusal)
			}
			b.send(c.message)
			forecasts, err := b.store.Forecast(b.t.Context(), b.letters())
			require.NoError(b.t, err)
			require.Len(b.t, forecasts, 1, name)
			require.Equal(b.t, c.want, forecasts[0].Prospect, name)
		})
	}
}

func TestRestore_AReconcilerThatFindsNothingIsBelievedOnlyWhereAKeyHasOneGeneration(t *testing.T) {
	for name, c := range map[string]struct {
		with     option
		performs bool
		runs     int
	}{
		"a plain call": {enforces, false, 1}, "a saga's step": {enforces, true, 0},
		"retried failures": {retriesFailure, false, 0}, "renewed keys": {renewsExpired, false, 0},
	} {
		simulated(t, leasedCall, func(b *bed) {
			b.restore()
			b.publish(message{id: "a", age: time.Hour})
			p := b.process()
			if in := p.callOf(b.queue[0]); c.performs {
				_, _, _ = p.leased.Perform(p.life, in)
			} else {
				p.pass(in)
			}
			require.Equal(b.t, c.runs, b.runsOf("a"), name)
		}, recoversBy(dedup.Reconcile), c.with)
	}
}

// repeatLost parks a message whose run a restore may have lost, and lets an operator repeat it after a while.
func (b *bed) repeatLost(m message, after time.Duration) {
	m.age = time.Hour
	b.restore()
	b.send(m)
	b.wait(after)
	b.resolve(store.ResolveRepeated)
	b.redrive()
}

func TestRestore_EachOperationOfARepeatHasALostTryOnRecord(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.repeatLost(message{id: "a", first: func(ctx context.Context, _ *process) error {
			attempt, err := provider.Begin(ctx, bank, provider.AttemptConfig{Operation: "reserve", Parameters: map[string]dedup.Value{"cents": dedup.Int(1)}})
			require.NoError(b.t, err)
			return attempt.End(ctx, provider.Completed)
		}}, 0)
		b.send()
		made, err := b.store.Calls(b.t.Context(), b.claimOf("a"))
		require.NoError(b.t, err)
		require.Len(b.t, made, 2)
		require.EqualValues(b.t, [2]int{2, 2}, [2]int{made[0].Times, made[1].Times})
	})
}

func TestRestore_AFailedReadOfTheCallsDoesNotRenewTheWindowOfALostCharge(t *testing.T) {
	for number := 1; number <= 2; number++ {
		simulated(t, leased, func(b *bed) {
			b.repeatLost(message{id: "a", first: func(context.Context, *process) error {
				if b.runsOf("a") == 1 {
					b.failAt(call{method: "ProviderCalls.Calls", number: number}, outage)
				}
				return nil
			}}, bank.Window)
			b.send()
			require.NotZero(b.t, b.runsOf("a"))
			require.Zero(b.t, b.chargesOf(b.message("a")))
		})
	}
}

func TestCommand_OfASagaThatHasBegunAgainKeepsItsProviderKey(t *testing.T) {
	keyOfRun := func(began string) (key string) {
		simulated(t, leased, func(b *bed) {
			m := message{id: "a", key: dedup.JoinParts("instance", began), headers: map[string]string{
				headers.SagaInstance: "instance", headers.SagaBegan: began, headers.SagaRetention: retention.String(),
			}}
			b.send(m)
			key = b.charges[m.effect()][0]
		})
		return key
	}
	require.Equal(t, keyOfRun("1.shop"), keyOfRun("2.shop"))
	require.NotEqual(t, keyOfRun("1.shop"), keyOfRun("1.mall"))
}

func TestSweep_LeavesMessagesWithoutATimestampAlone(t *testing.T) {
	onEach(t, single|leased|endpoint, func(b *bed) {
		b.send(message{id: "old"})
		b.sweepAll()
		b.send(message{id: "a", undated: true})
		require.Equal(b.t, []string{"old", "a"}, b.books())
	})
}

func TestVersion_OfARecordThatAnOperatorHasCompletedWaitsForTheStore(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		require.Error(b.t, b.try(message{id: "new", version: 2, doubts: 1, ends: abandoned}))
		b.resolve(store.ResolveCompleted)
		b.failAt(call{method: "Inbox.Begin", number: 1}, outage)
		require.ErrorIs(b.t, b.try(message{id: "copy", key: "new", version: 2, ends: abandoned}), store.ErrUnavailable)
	})
}
