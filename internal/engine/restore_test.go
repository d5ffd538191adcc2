package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

func TestRestore_ReleaseOfALostChargeHoldsForItsRetries(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.restore()
		b.send(message{id: "a", age: time.Hour, fails: 1, doubts: 1})
		require.Zero(b.t, b.runsOf("a"))
		b.resolve(store.ResolveReopened)
		b.redrive()
		b.send()
		b.judge()
	})
}

func TestRestore_LostChargeIsRepeatedOnlyWithinItsProvidersWindow(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.restore()
		b.send(message{id: "a", age: time.Hour, ends: unknown})
		b.wait(bank.Window - time.Hour)
		b.resolve(store.ResolveRepeated)
		b.redrive()
		b.send()
		b.judge()
		require.Zero(b.t, b.chargesOf(b.message("a")))
	})
}

func TestRestore_ReleaseOfALostCallHoldsOnlyUntilTheNextRestore(t *testing.T) {
	for again, ends := range map[bool]error{false: nil, true: engine.ErrUnresolved} {
		simulated(t, leasedCall, func(b *bed) {
			b.restore()
			m := message{id: "a", age: time.Hour, fails: 1}
			require.ErrorIs(b.t, b.try(m), engine.ErrUnresolved)
			b.resolve(store.ResolveReopened)
			require.ErrorIs(b.t, b.try(m), errFlaky)
			if b.wait(time.Second); again {
				b.restore()
			}
			require.ErrorIs(b.t, b.try(m), ends)
		})
	}
}

// A lenient consumer keeps it only if the saga asks for that.
func TestRestore_CommandKeepsItsProviderKeyWhenItsSagaBeginsAgain(t *testing.T) {
	for _, c := range []struct {
		terms, lasting string
		keys           int
	}{{"{}", "true", 1}, {"{}", "", 1}, {servicestate.LenientTerms, "true", 1}, {servicestate.LenientTerms, "", 2}} {
		simulated(t, leased, func(b *bed) {
			require.NoError(b.t, b.store.SaveContract(b.t.Context(), store.Contract{Consumer: b.config.Name, Revision: 1, Terms: []byte(c.terms)}))
			keys := make(map[string]bool)
			for i := range 2 {
				again := command
				again.Began = address.Began(time.Now().Add(time.Duration(i) * time.Second))
				metadata := again.Onto(map[string]string{headers.SagaRetention: retention.String(), headers.SagaLasting: c.lasting})
				b.send(message{id: again.Key().ID, headers: metadata})
				keys[b.charges[again.Key().ID][0]] = true
			}
			require.Len(b.t, keys, c.keys, "%+v", c)
		})
	}
}

func TestRestore_ACopyIsAsOldAsItsFirstDeadLetter(t *testing.T) {
	for age, runs := range map[time.Duration]int{time.Minute: 1, 25 * time.Hour: 0} {
		simulated(t, leased, func(b *bed) {
			b.restore()
			b.endRestore()
			b.wait(24 * time.Hour)
			redriven := headers.Copy{Consumer: b.config.Name, Topic: topic, ID: headers.Digest("a"), At: time.Now(), First: time.Now().Add(-age)}
			m := message{id: "a", headers: map[string]string{headers.Redrive: redriven.String()}}
			if runs == 0 {
				m.ends = unknown
			}
			b.send(m)
			require.Equal(b.t, runs, b.runsOf("a"), age)
		})
	}
}

func TestRestore_RepeatOfALostChargeIsParkedIfALaterVersionWasApplied(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.restore()
		b.endRestore()
		b.send(message{id: "a", version: 1, age: time.Hour, ends: unknown})
		b.resolve(store.ResolveRepeated)
		b.wait(time.Hour)
		b.send(message{id: "new", version: 2})
		b.redrive()
		b.send()
		b.judge()
		require.Zero(b.t, b.runsOf("a"))
	})
}
