package engine_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

func TestReconciler_ThatFindsAFailureOrNothingBooksNothing(t *testing.T) {
	for verb, ends := range map[store.Verb]fate{store.ResolveFailed: permanent, "": unknown} {
		simulated(t, leased, func(b *bed) {
			b.config.Recovery.Ask = func(context.Context, engine.Pending) (engine.Finding, error) {
				return engine.NewFinding(verb, store.Answer{}, why), nil
			}
			b.send(message{id: "a", doubts: 1, ends: ends})
			b.judge()
			require.Empty(b.t, b.books())
		}, recoversBy(dedup.Reconcile))
	}
}

func TestReconciler_LeavesTheBookingAndTheAnswerToTheService(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.Recovery.Ask = func(context.Context, engine.Pending) (engine.Finding, error) {
			return engine.NewFinding(store.ResolveCompleted, store.Answer{}, why), nil
		}
		b.service.Book = func(of feedback.Envelope, _ []byte) func(context.Context) error {
			return func(ctx context.Context) error { return b.book(ctx, b.message(of.ID)) }
		}
		b.service.Reconciled = func(ctx context.Context, _ feedback.Envelope, _ []byte, failure error) error {
			return cmp.Or(failure, b.store.Append(ctx, store.Message{Topic: "answers"}))
		}
		b.send(message{id: "a", doubts: 1})
		b.judge()
		require.Len(b.t, b.published("answers"), 1)
	}, recoversBy(dedup.Reconcile))
}

func TestResolve_BooksAFindingOnceWhateverFails(t *testing.T) {
	for _, f := range append(faultsOfWrites, fault{}) {
		simulated(t, leasedCall, func(b *bed) {
			require.Error(b.t, b.try(message{id: "a", doubts: 1}))
			b.failAt(call{method: "Resolver.Resolve", number: 1}, f)
			one := b.unresolved()[0]
			resolved, err := b.process().leased.Resolve(b.t.Context(), one, b.reconcile, who)
			require.ErrorIs(b.t, err, f.err)
			require.Equal(b.t, f.err == nil, resolved)
			b.wait(faultLasts)
			again, err := b.process().leased.Resolve(b.t.Context(), one, b.reconcile, who)
			require.NoError(b.t, err)
			require.Equal(b.t, f.err != nil && !f.late, again)
			b.judge()
		})
	}
}

func TestResolve_BooksNothingThatMayBeBookedOrIsOutOfDate(t *testing.T) {
	for name, given := range map[string]func(*bed){
		"a swept record": func(b *bed) {
			b.send(message{id: "a"})
			b.sweepAll()
			b.send(message{id: "a", age: retention + time.Hour})
		},
		"a lost record that is not found": func(b *bed) { b.restore(); b.send(message{id: "a", age: time.Hour}) },
		"an overtaken version":            func(b *bed) { b.send(message{id: "a", version: 1, doubts: 1}, message{id: "new", version: 2}) },
		"a version that is not known":     func(b *bed) { _ = b.try(message{id: "a", version: 1, doubts: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				given(b)
				before := b.books()
				resolved, _ := b.process().leased.Resolve(b.t.Context(), b.unresolved()[0], b.reconcile, who)
				require.False(b.t, resolved)
				require.Equal(b.t, before, b.books())
				require.Len(b.t, b.unresolved(), 1)
			}, recoversBy(dedup.Manual))
		})
	}
}

// findsNothing lets the reconciler deny an effect, and make a write all the same.
func findsNothing(b *bed) {
	b.config.Recovery = engine.Recovery{Path: dedup.Reconcile, Ask: func(ctx context.Context, _ engine.Pending) (engine.Finding, error) {
		return engine.NewFinding(store.ResolveReopened, store.Answer{}, why), engine.Settle(ctx, func(ctx context.Context) error { return b.book(ctx, message{key: "nothing"}) })
	}}
}

func TestReconciler_ThatFindsNothingIsNotBelievedAgainstTheCallsOnRecord(t *testing.T) {
	t.Run("a key that the provider knows", func(t *testing.T) {
		simulated(t, leased, func(b *bed) {
			b.send(message{id: "a", ends: unknown, first: inTurn(func(ctx context.Context, _ *process) error {
				attempt, err := provider.Begin(ctx, provider.Adyen(), provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"cents": dedup.Int(1)}})
				require.NoError(b.t, err)
				return cmp.Or(attempt.End(ctx, provider.Mismatch), errFlaky)
			})})
			b.judge()
		}, findsNothing)
	})
	t.Run("a charge of an overtaken version", func(t *testing.T) {
		simulated(t, leased, func(b *bed) {
			overtaken(message{id: "a", version: 1, first: inTurn(charging(true, errFlaky)), ends: unknown})(b)
			b.send()
			b.judge()
		}, findsNothing)
	})
}

func TestResolve_MakesNoWriteOfAReconcilerThatFindsNothing(t *testing.T) {
	simulated(t, leasedCall, func(b *bed) {
		require.Error(b.t, b.try(message{id: "a", doubts: 1, unheard: true}))
		resolved, err := b.process().leased.Resolve(b.t.Context(), b.unresolved()[0], b.config.Recovery.Ask, who)
		require.True(b.t, resolved, err)
		require.Empty(b.t, b.books())
	}, findsNothing)
}

func TestReconciler_FailureOfACommandIsAnsweredWithItsWriteOrNotAtAll(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		writes := inTurn(failing(errFlaky))
		b.config.Recovery.Ask = func(ctx context.Context, _ engine.Pending) (engine.Finding, error) {
			return engine.NewFinding(store.ResolveFailed, store.Answer{}, why), engine.Settle(ctx, func(ctx context.Context) error { return writes(ctx, nil) })
		}
		b.service.Reconciled = func(ctx context.Context, _ feedback.Envelope, _ []byte, failure error) error {
			require.ErrorIs(b.t, failure, engine.ErrFailedBefore)
			return b.store.Append(ctx, store.Message{Topic: "answers"})
		}
		b.send(message{id: "a", first: failing(errFlaky), ends: skipped})
		b.judge()
		require.Len(b.t, b.published("answers"), 1)
		require.Equal(b.t, 2, b.callsOf("Records.SettleRecord"))
	}, recoversBy(dedup.Reconcile))
}

func TestResolve_LeavesTheRecordIfItsReconcilerFailsOrDoesNotKnow(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.send(message{id: "a", version: 1, doubts: 1})
		for name, ask := range map[string]engine.Reconciler{
			"unknown": func(context.Context, engine.Pending) (engine.Finding, error) { return engine.Finding{}, nil },
			"panic":   func(context.Context, engine.Pending) (engine.Finding, error) { panic(errPanics) },
			"write": func(ctx context.Context, _ engine.Pending) (engine.Finding, error) {
				return engine.NewFinding(store.ResolveCompleted, store.Answer{}, why), settling(errFlaky)(ctx, nil)
			},
			"version": func(ctx context.Context, pending engine.Pending) (engine.Finding, error) {
				b.failAt(call{method: "Versioned.AppliedVersion", number: 1}, refusal)
				return b.reconcile(ctx, pending)
			},
		} {
			resolved, err := b.process().leased.Resolve(b.t.Context(), b.unresolved()[0], ask, who)
			require.Equal(b.t, []bool{false, name == "unknown"}, []bool{resolved, err == nil}, name)
		}
		resolved, err := b.process().leased.Resolve(b.t.Context(), b.unresolved()[0], b.reconcile, who)
		require.True(b.t, resolved, err)
		require.Equal(b.t, []string{"a"}, b.books())
	}, recoversBy(dedup.Manual))
}

func TestResolve_AsksForTheReferenceThatWasSentAlthoughTheKeyIsWithheld(t *testing.T) {
	simulated(t, leasedCall, func(b *bed) {
		b.config.WithholdKeys = true
		require.Error(b.t, b.try(message{id: "a", doubts: 1}))
		one, asked := b.unresolved()[0], ""
		_, err := b.process().leased.Resolve(b.t.Context(), one, func(ctx context.Context, _ engine.Pending) (_ engine.Finding, err error) {
			asked, err = provider.Reference(ctx)
			return engine.Finding{}, err
		}, who)
		require.NoError(b.t, err)
		require.Equal(b.t, one.Calls[0].Reference, asked)
	})
}

func TestAbandon_TellsACallerThatTheOutcomeIsUnknown(t *testing.T) {
	simulated(t, leasedCall, func(b *bed) {
		b.send(message{id: "a", doubts: 1, ends: unknown}, message{id: "copy", key: "a", ends: unknown})
		require.Len(b.t, b.told, 2)
	}, recoversBy(dedup.Abandon))
}
