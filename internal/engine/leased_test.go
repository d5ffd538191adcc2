package engine_test

import (
	"cmp"
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// step is what a run does instead of the usual handler.
type step = func(ctx context.Context, p *process) error

// inTurn takes one step in each run. Further runs, and those whose step returns nil, go on as usual.
func inTurn(steps ...step) step {
	return func(ctx context.Context, p *process) error {
		if len(steps) == 0 {
			return nil
		}
		next := steps[0]
		steps = steps[1:]
		return next(ctx, p)
	}
}

func failing(err error) step { return func(context.Context, *process) error { return err } }

// charging charges for message a, and then returns an error.
func charging(answered bool, then error) step {
	return func(ctx context.Context, p *process) error {
		_ = p.charge(ctx, p.message("a"), !answered)
		return then
	}
}

func settling(err error) step {
	return func(ctx context.Context, _ *process) error {
		return engine.Settle(ctx, func(context.Context) error { return err })
	}
}

// A failure is final only if all that its runs have done is known. A new generation follows only one that has moved no money.
func TestLeased_FailureThatMayHaveChargedNeverGetsNewKeys(t *testing.T) {
	declined := failing(errDeclined)
	for name, c := range map[string]struct {
		runs       []step
		ends, copy fate
	}{
		"no call":                           {[]step{declined}, permanent, done},
		"a charge before it":                {[]step{charging(true, errDeclined)}, permanent, permanent},
		"a charge without an answer":        {[]step{charging(false, errDeclined)}, unknown, unknown},
		"such a charge, and a false denial": {[]step{charging(false, dedup.NoEffect(errDeclined))}, unknown, unknown},
		"such a charge in an earlier run":   {[]step{charging(false, errFlaky), declined}, unknown, unknown},
		"a charge that is not repeated":     {[]step{charging(true, errFlaky), declined}, unknown, unknown},
		"a charge that is repeated":         {[]step{charging(false, errFlaky), charging(true, errDeclined)}, permanent, permanent},
		"an earlier run that tells nothing": {[]step{failing(errFlaky), declined}, unknown, unknown},
		"runs that tell nothing":            {[]step{failing(errFlaky), failing(errFlaky), failing(dedup.NoEffect(errFlaky))}, unknown, unknown},
		"a success that was not booked":     {[]step{settling(errFlaky), charging(true, errDeclined)}, unknown, unknown},
		"an error that the provider keeps":  {[]step{failing(provider.ErrFinalError)}, unknown, unknown},
		"a refusal after a charge":          {[]step{charging(true, refusing("a"))}, permanent, permanent},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				b.send(message{id: "a", first: inTurn(c.runs...), ends: c.ends}, message{id: "copy", key: "a", ends: c.copy})
				b.judge()
				require.Equal(b.t, len(c.runs), b.runsOf("a"))
				require.Empty(b.t, b.values("refusals"))
			}, retriesFailure)
		})
	}
}

func TestLeased_NewGenerationWaitsForTheCallsOfTheOld(t *testing.T) {
	for _, f := range faultsOfReads {
		simulated(t, leased, func(b *bed) {
			b.send(message{id: "a", first: charging(true, errDeclined), ends: permanent})
			b.failAt(call{method: "ProviderCalls.Calls", number: 1}, f)
			b.send(message{id: "copy", key: "a", ends: permanent})
			b.judge()
		}, retriesFailure)
	}
}

func TestLeased_RunsAgainWithoutARecoveryOnlyAfterAFailureWithoutEffect(t *testing.T) {
	for name, c := range map[string]struct {
		first step
		ends  fate
	}{
		"no effect":      {failing(dedup.NoEffect(errFlaky)), done},
		"any error":      {failing(errFlaky), unknown},
		"a false denial": {charging(false, dedup.NoEffect(errFlaky)), unknown},
		"a panic":        {func(context.Context, *process) error { panic(errPanics) }, unknown},
		"a failed write": {settling(dedup.NoEffect(errFlaky)), unknown},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, leased|leasedCall, func(b *bed) {
				b.send(message{id: "a", first: inTurn(c.first), ends: c.ends})
				b.judge()
			}, recoversBy(dedup.Manual))
		})
	}
}

func TestLeased_LetterSaysThatAChargeIsNotBooked(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.send(message{id: "a", first: settling(errDeclined), ends: unknown})
		b.judge()
		require.True(b.t, parked.IsUnbooked(b.letters()[0].Reason))
	})
}

func TestLeased_RetryAtAnotherProviderIsRefused(t *testing.T) {
	elsewhere := func(ctx context.Context, p *process) error {
		_, err := provider.Begin(ctx, provider.Square(), provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"cents": dedup.Int(100)}})
		require.Error(p.t, err)
		return provider.Mark(ctx, err)
	}
	for _, f := range []fault{{}, outage, refusal} {
		simulated(t, leased, func(b *bed) {
			b.failAt(call{method: "ProviderCalls.Calls", number: 1}, f)
			b.send(message{id: "a", first: inTurn(charging(false, errFlaky), elsewhere)})
			b.judge()
		})
	}
}

// overtake lets another process take the lease of a running message, and complete it.
func overtake(_ context.Context, p *process) error {
	p.store.Advance(lease)
	other := p.start()
	defer other.cancel()
	p.publish(message{id: "copy", key: "a"})
	_, outcome := other.pass(other.input(p.queue[len(p.queue)-1], nil))
	return outcome.Err()
}

func TestLeased_FormerOwnerIsFenced(t *testing.T) {
	for name, m := range map[string]message{
		"at its call":      {first: overtake},
		"by its heartbeat": {first: overtake, takes: handlerTimeout / 2},
		"at its failure":   {first: overtake, fails: 1, err: errDeclined},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				began := time.Now()
				m.id = "a"
				require.ErrorIs(b.t, b.try(m), dedup.ErrLeaseLost)
				require.Equal(b.t, min(m.takes, lease/3), time.Since(began))
				b.judge()
			})
		})
	}
}

// A write whose answer is lost may also have failed, and another owner may have the record by then.
func TestLeased_LeaseThatIsLostDuringAnOutageIsNotTakenForSettled(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.failAt(call{method: "Records.SettleRecord", number: 1}, outage)
		b.before("Records.SettleRecord", func() {
			b.store.Advance(lease)
			b.resolve(store.ResolveFailed)
		})
		require.ErrorIs(b.t, b.try(message{id: "a"}), dedup.ErrLeaseLost)
	})
}

func TestLeased_SettlementWhoseAnswerIsLostEndsItsDelivery(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.failAt(call{method: "Records.SettleRecord", number: 1}, lostAnswer)
		require.NoError(b.t, b.try(message{id: "a"}))
		b.judge()
	})
}

func TestLeased_HandlerIsStoppedWhenItsLeaseCantBeExtended(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.failAt(call{method: "Records.Extend", number: 1}, longRefusal)
		began := time.Now()
		require.Error(b.t, b.try(message{id: "a", takes: lease + instant}))
		require.Equal(b.t, lease, time.Since(began))
		require.Zero(b.t, b.chargesOf(b.message("a")))
	})
}

func TestLeased_HandlerDoesNotBeginUnderALeaseThatHasRunOut(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.before("Forgetting.Forgotten", func() { time.Sleep(lease); b.resolve(store.ResolveCompleted) })
		require.ErrorIs(b.t, b.try(message{id: "a"}), dedup.ErrLeaseLost)
		require.Zero(b.t, b.runsOf("a"))
	})
}

func TestLeased_LeaseUnderWhichNothingHasHappenedIsReleasedAfterAnOutage(t *testing.T) {
	for method, late := range map[string]bool{"Records.Take": true, "Records.ReleaseRecord": false} {
		simulated(t, leased, func(b *bed) {
			b.failAt(call{method: method, number: 1}, fault{err: store.ErrUnavailable, late: late, lasts: true})
			require.Error(b.t, b.try(message{id: "a", fails: 1}))
			b.wait(faultLasts + time.Second)
			b.send(message{id: "a", place: 9})
			b.judge()
		}, recoversBy(dedup.Manual))
	}
}

func TestLeased_OwedReleaseSparesTheRunOfAnotherProcess(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.StoreRetries = 0
		b.failAt(call{method: "Records.Take", number: 1}, outage)
		require.Error(b.t, b.try(message{id: "a"}))
		b.leaveLeased(message{id: "a"})
		b.wait(lease)
		b.send(message{id: "a", ends: unknown})
		b.judge()
	}, recoversBy(dedup.Manual))
}

// Taking an unknown outcome over says nothing about it, however that delivery ends.
func TestLeased_InterruptedRecoveryLeavesTheOutcomeUnknown(t *testing.T) {
	for _, f := range faultsOfWrites {
		simulated(t, leased, func(b *bed) {
			require.Error(b.t, b.try(message{id: "a", doubts: 1}))
			b.failAt(call{method: "Records.Reclaim", number: 1}, f)
			b.send(message{id: "a", ends: unknown})
			b.judge()
		}, recoversBy(dedup.Manual))
	}
}

type crowdedWorker struct{}

func (crowdedWorker) Claim()                    {}
func (crowdedWorker) Call(context.Context) bool { return false }
func (crowdedWorker) Called(bool)               {}

func TestLeased_WithoutRoomForItsCallGivesItsLeaseBack(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.publish(message{id: "a"})
		for range 2 {
			in := b.process().input(b.queue[0], nil)
			in.Message.Arrival.Worker = crowdedWorker{}
			_, outcome := b.process().pass(in)
			require.ErrorIs(b.t, outcome.Err(), engine.ErrBusy)
		}
		require.Zero(b.t, b.runsOf("a"))
		b.send()
		b.judge()
	}, recoversBy(dedup.Manual))
}

func TestLeased_VersionThatIsOvertakenDuringItsCallIsNotBooked(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.overlaps = true
		b.send(message{id: "old", version: 1, ends: unknown, first: func(context.Context, *process) error { return b.try(message{id: "new", version: 2}) }})
		b.judge()
		require.True(b.t, parked.IsSuperseded(b.letters()[0].Reason))
	})
}

func TestLeased_VersionThatIsOvertakenBetweenItsRunsIsNotRepeated(t *testing.T) {
	for name, m := range map[string]message{
		"without an effect": {fails: 1, ends: skipped},
		"without an answer": {doubts: 1, ends: unknown},
		"after a charge":    {first: inTurn(charging(true, dedup.NoEffect(errFlaky))), ends: unknown},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				m.id, m.version = "a", 1
				overtaken(m)(b)
				b.send()
				b.judge()
				require.Equal(b.t, 1, b.runsOf("a"))
			})
		})
	}
}

func TestSettle_IsRefusedOutsideARun(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		var late func() error
		b.send(message{id: "a", first: func(ctx context.Context, p *process) error {
			late = func() error { return settling(nil)(ctx, p) }
			return nil
		}})
		require.ErrorIs(b.t, late(), engine.ErrSettled)
		require.ErrorIs(b.t, settling(nil)(b.t.Context(), nil), engine.ErrNotLeased)
	})
}

func TestPerform_GivesTheClassOfAnOutcomeThatStays(t *testing.T) {
	for class, m := range map[dedup.Class]message{
		"": {}, permanent: {fails: 1, err: errDeclined}, unknown: {first: charging(false, errDeclined)}, invalid: {unread: errNoKey},
	} {
		simulated(t, leasedCall, func(b *bed) {
			m.id = "a"
			b.publish(m)
			for range 2 {
				_, got, err := b.process().leased.Perform(b.t.Context(), b.process().callOf(b.queue[0]))
				require.Equal(b.t, class, got)
				require.Equal(b.t, class == "", err == nil)
				b.wait(retention)
			}
			require.LessOrEqual(b.t, b.runsOf("a"), 1)
		}, retriesFailure, renewsExpired)
	}
}

// toRepeat leaves message a with an unknown outcome that an operator lets it repeat.
func toRepeat(b *bed, m message) {
	m.id, m.doubts = "a", 1
	require.Error(b.t, b.try(m))
	b.resolve(store.ResolveRepeated)
}

func TestLeased_RepeatThatFailsLeavesTheOutcomeUnknown(t *testing.T) {
	onEach(t, leased|leasedCall, func(b *bed) {
		toRepeat(b, message{})
		b.send(message{id: "copy", key: "a", first: failing(dedup.NoEffect(errFlaky)), ends: unknown})
		require.Equal(b.t, 1, b.runsOf("copy"))
		require.Len(b.t, b.unresolved(), 1)
	}, recoversBy(dedup.Manual))
}

func TestLeased_RepeatThatIsInterruptedIsNotTakenForHarmless(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		toRepeat(b, message{})
		b.failAt(call{method: "Records.Reclaim", number: 1}, fault{late: true, stops: true})
		require.Error(b.t, b.try(message{id: "a"}))
		prevented, err := b.process().leased.Forestall(b.t.Context(), keyOf("a"))
		require.False(b.t, prevented, err)
	}, recoversBy(dedup.Manual))
}

func TestLeased_RepeatOfAnOvertakenVersionIsParked(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		toRepeat(b, message{version: 1})
		b.send(message{id: "new", version: 2}, message{id: "a", version: 1, ends: unknown})
		b.judge()
		require.Equal(b.t, 1, b.runsOf("a"))
	}, recoversBy(dedup.Manual))
}

// declinedAfter makes a call that succeeds if charges is set, and one to which the provider gives the same error for ever.
func declinedAfter(charges bool) step {
	return func(ctx context.Context, p *process) error {
		if charges {
			_ = p.charge(ctx, p.message("a"), false)
		}
		_, err := provider.Begin(provider.WithStep(ctx, "fee"), bank, provider.AttemptConfig{Operation: "fee", Parameters: map[string]dedup.Value{"cents": dedup.Int(1)}})
		return cmp.Or(err, provider.ErrFinalError)
	}
}

func TestLeased_ReleaseAfterAFinalErrorGivesNewKeysOnlyIfNoCallHasSucceeded(t *testing.T) {
	for charges, generation := range map[bool]int{true: 1, false: 2} {
		simulated(t, leased, func(b *bed) {
			b.send(message{id: "a", first: inTurn(declinedAfter(charges))})
			b.resolve(store.ResolveReopened)
			b.redrive()
			b.send()
			b.judge()
			found, err := b.store.FindRecord(b.t.Context(), b.claimOf("a"))
			require.NoError(b.t, err)
			require.Equal(b.t, generation, found.Record.Generation)
		})
	}
}

func TestLeased_WriteThatMeetsAnOutageIsRepeatedWithoutItsHandler(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		writes := inTurn(failing(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}))
		require.NoError(b.t, b.try(message{id: "a", first: func(ctx context.Context, p *process) error {
			return engine.Settle(ctx, func(ctx context.Context) error {
				return cmp.Or(writes(ctx, p), b.store.Append(ctx, store.Message{Topic: "other"}))
			})
		}}))
		b.judge()
		require.Equal(b.t, 2, b.callsOf("Records.SettleRecord"))
	})
}

func TestUnwritten_IsOnlyForARunThatHasCalledNoProvider(t *testing.T) {
	for calls, unresolved := range map[bool]int{false: 0, true: 1} {
		simulated(t, leasedCall, func(b *bed) {
			b.publish(message{id: "a"})
			p := b.process()
			in := p.callOf(b.queue[0])
			in.Unwritten = dedup.NoEffect
			in.Run = func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
				if calls {
					_ = p.charge(ctx, b.message("a"), false)
				}
				return store.Answer{}, settling(errFlaky)(ctx, p)
			}
			_, outcome := p.pass(in)
			require.ErrorIs(b.t, outcome.Err(), errFlaky)
			require.Len(b.t, b.unresolved(), unresolved)
		})
	}
}

func TestLeased_FailureWhoseCallsCantBeReadIsNotFinal(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.failAt(call{method: "ProviderCalls.Calls", number: 1}, refusal)
		b.send(message{id: "a", fails: 1, err: errDeclined, ends: unknown})
		b.judge()
	})
}

func TestLeased_DeliveryThatLosesATakeoverDoesNotRun(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.BusyHold = 0
		require.Error(b.t, b.try(message{id: "a", fails: 1}))
		b.before("Records.Reclaim", func() { require.NoError(b.t, b.try(message{id: "copy", key: "a"})) })
		require.ErrorIs(b.t, b.try(message{id: "a"}), engine.ErrBusy)
		b.judge()
	})
}

func TestLeased_RetryThatLeavesOutAChargeAtAnotherProviderIsRefused(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		require.Error(b.t, b.try(message{id: "a", first: charging(true, errFlaky)}))
		require.ErrorIs(b.t, b.try(message{id: "a", first: func(ctx context.Context, _ *process) error {
			_, err := provider.Begin(ctx, provider.Square(), provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"cents": dedup.Int(100)}})
			return err
		}}), provider.ErrParametersDiffer)
	})
}

func TestLeased_OnAStoreWithoutTransactionsWritesParkTheirIntentAndEventsRefuseIt(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.failAt(call{method: "Records.SettleRecord", number: 1}, fault{err: errors.ErrUnsupported})
		b.send(message{id: "a", ends: unknown}, message{id: "b", ends: unknown})
		b.judge()
		b.describe = func(in *engine.Input) { in.Publishes = true }
		require.ErrorIs(b.t, b.try(message{id: "c"}), errors.ErrUnsupported)
		require.Zero(b.t, b.runsOf("c"))
	})
}
