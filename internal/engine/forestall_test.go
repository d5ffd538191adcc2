package engine_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

func TestUndo_OfALeasedIntentSaysWhatItHasDone(t *testing.T) {
	for name, c := range map[string]struct {
		given func(*bed)
		found engine.Undoing
		busy  bool
	}{
		"a new one":             {given: func(*bed) {}, found: engine.Undoing{Prevented: true}},
		"one that will retry":   {given: func(b *bed) { _ = b.try(message{id: "a", fails: 1}) }, found: engine.Undoing{Prevented: true}},
		"one that has failed":   {given: having(message{id: "a", fails: 1, err: errDeclined}), found: engine.Undoing{Prevented: true}},
		"one that is done":      {given: having(message{id: "a"}), found: engine.Undoing{Answer: store.Answer{Code: 201, Body: []byte("a")}}},
		"one that is running":   {given: func(b *bed) { b.leaveLeased(message{id: "a"}) }, busy: true},
		"one without an answer": {given: func(b *bed) { _ = b.try(message{id: "a", doubts: 1}) }, found: engine.Undoing{Unknown: true}},
		"one that is parked":    {given: having(message{id: "a", doubts: always}), found: engine.Undoing{Unknown: true}},
		"one that is to be repeated": {
			given: func(b *bed) { b.send(message{id: "a", doubts: always}); b.resolve(store.ResolveRepeated) }, found: engine.Undoing{Unknown: true},
		},
		"one that a restore may have lost": {given: (*bed).restore, found: engine.Undoing{Unknown: true}},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				c.given(b)
				for range 2 {
					found, err := b.process().leased.Undo(b.t.Context(), keyOf("a"))
					require.Equal(b.t, c.found, found)
					require.Equal(b.t, c.busy, errors.Is(err, engine.ErrBusy))
					require.Equal(b.t, c.busy, err != nil)
				}
				if c.found.Prevented {
					b.send(message{id: "copy", key: "a", ends: skipped})
					require.Empty(b.t, b.books())
				}
			}, retriesFailure)
		})
	}
}

func TestUndo_NamesTheChargeOfAFailedIntent(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.send(message{id: "a", first: charging(true, errDeclined)})
		found, err := b.process().leased.Undo(b.t.Context(), keyOf("a"))
		require.NoError(b.t, err)
		require.True(b.t, found.Prevented)
		require.Contains(b.t, found.Partly, bank.Name)
	})
}

func TestForestall_SaysSoOnlyOnceItIsRecorded(t *testing.T) {
	for _, method := range []string{"Records.Take", "Records.Renew", "Records.SettleRecord"} {
		for _, f := range faultsOfWrites {
			simulated(t, leased, func(b *bed) {
				if method == "Records.Renew" {
					b.send(message{id: "first", key: "a", fails: 1, err: errDeclined})
				}
				b.failAt(call{method: method, number: 1}, f)
				prevented, err := b.process().leased.Forestall(b.t.Context(), keyOf("a"))
				require.True(b.t, b.struck)
				if require.Equal(b.t, prevented, err == nil); prevented {
					b.send(message{id: "a", ends: skipped})
					require.Zero(b.t, b.runsOf("a"), "%s at %s", f.name, method)
				}
			}, retriesFailure)
		}
	}
}

func TestMayHaveBegun_IsTrueAfterARunWithAnUnknownOutcome(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		var said []bool
		b.send(message{id: "a", fails: 1, doubts: 1, first: func(ctx context.Context, p *process) error {
			may, err := p.core.MayHaveBegun(ctx, time.Now())
			said = append(said, may)
			return err
		}})
		require.Equal(b.t, []bool{false, false, true}, said)
	})
}

func TestUndo_ThatHasComeDoesNotEndACommandWithACharge(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		id := command.Key().ID
		b.publish(message{id: id, headers: command.Onto(nil), first: inTurn(func(ctx context.Context, p *process) error {
			return cmp.Or(p.charge(ctx, p.message(id), false), errFlaky)
		})})
		b.deliver()
		prevented, err := b.process().leased.Forestall(b.t.Context(), keyOf(id))
		require.False(b.t, prevented, err)
		b.send()
		require.Equal(b.t, []string{id}, b.books())
	}, findsNothing)
}

func TestUndo_SaysNothingThatItCouldNotReadOrNote(t *testing.T) {
	id := command.Key().ID
	for at, given := range map[call]message{
		{method: "ProviderCalls.Calls", number: 1}:  {fails: 1, err: errDeclined},
		{method: "Records.Find", number: 1}:         {},
		{method: "Records.SettleRecord", number: 1}: {doubts: 1},
	} {
		simulated(t, leased, func(b *bed) {
			given.id = id
			_ = b.try(given)
			b.failAt(at, refusal)
			_, err := b.process().leased.Undo(b.t.Context(), keyOf(id))
			require.ErrorIs(b.t, err, errRefusal, at)
		})
	}
}

func TestForestall_PreventsNothingInObserveMode(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		_, err := b.process().leased.Forestall(b.t.Context(), keyOf("a"))
		require.ErrorIs(b.t, err, engine.ErrObserves)
		prevented, err := engine.NewTransactional(b.store, b.config.Config).Forestall(b.t.Context(), keyOf("a"))
		require.Equal(b.t, []any{false, nil}, []any{prevented, err})
	}, observes)
}

func TestMayHaveBegun_IsTrueUpToTheSkewAfterARestore(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.restore()
		b.send(message{id: "a"})
		for after, expected := range map[time.Duration]bool{age.Skew - instant: true, age.Skew: false} {
			may, err := b.process().core.MayHaveBegun(b.t.Context(), time.Now().Add(after))
			require.Equal(b.t, []any{expected, nil}, []any{may, err})
		}
	})
}
