package consumer_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// fails runs order 1 in a new process, whose only handler makes calls with these outcomes and returns failure.
func (at *till) fails(name string, failure error, outcomes ...provider.Outcome) {
	at.t.Helper()
	ran := false
	at.route(name, name, at.process(nil).Middleware(func(msg *message.Message) ([]*message.Message, error) {
		ran = true
		for _, outcome := range outcomes {
			_ = call(msg.Context(), outcome)
		}
		return nil, failure
	}))("1")
	require.True(at.t, ran)
}

// oneOfTwo serves a handler in a new process that has another.
func (at *till) oneOfTwo(name string) (offer func(id string) (acked bool)) {
	paying := at.process(nil)
	at.serve("voucher", paying.Middleware(at.pay))
	return at.route(name, name, paying.Middleware(at.pay))
}

func (at *till) repeating() {
	recovery := consumer.SafeToRepeat(time.Hour)
	at.recovery = &recovery
}

func (at *till) letter() store.StoredLetter {
	at.t.Helper()
	letters, err := at.store.Letters(at.t.Context(), "paying", 10)
	require.NoError(at.t, err)
	require.Len(at.t, letters, 1)
	return letters[0]
}

// parked checks that nothing has run, and that the letter says why.
func (at *till) parked() {
	at.t.Helper()
	require.Zero(at.t, at.runs.Load(), "runs")
	require.Equal(at.t, dedup.ClassIndeterminate, at.letter().Class)
	require.Contains(at.t, at.letter().Reason, "handler of another name")
}

// resolve is an operator's decision on order 1.
func (at *till) resolve(verb store.Verb) {
	at.t.Helper()
	claim, err := dedup.NewClaimID("paying", dedup.Key{Scope: dedup.Global, ID: "1"})
	require.NoError(at.t, err)
	held, err := at.store.Find(at.t.Context(), claim, "")
	require.NoError(at.t, err)
	require.NoError(at.t, at.store.Resolve(at.t.Context(), store.Resolution{
		ClaimID: claim, Seen: held.Record.LockVersion, Generation: held.Record.Generation, Verb: verb, Who: "ada", Why: "checked",
	}, nil))
}

func (at *till) redrive() {
	at.t.Helper()
	_, err := at.store.Redrive(at.t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: at.letter().ID, Who: "ada", Why: "checked"}})
	require.NoError(at.t, err)
}

func TestTakeover_UnknownOutcomeOfAnotherHandlerIsParked(t *testing.T) {
	t.Parallel()
	for name, recovery := range map[string]consumer.Recovery{
		"SafeToRepeat": consumer.SafeToRepeat(time.Hour),
		"Reconcile": consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return consumer.NothingHappened("the bank has no such payment"), nil
		})),
	} {
		t.Run(name, func(t *testing.T) {
			tills(t, func(_ *testing.T, at *till) {
				at.recovery = &recovery
				at.fails("card", errDown, provider.Unknown)
				bank := at.serve("bank", at.process(nil).Middleware(at.pay))
				bank("1")
				at.parked()

				at.resolve(store.ResolveReopened)
				at.redrive()
				bank("1")
				at.ended(1, 0)
			})
		})
	}
}

func TestTakeover_RepeatIsForTheHandlerThatHasCalled(t *testing.T) {
	tills(t, func(_ *testing.T, at *till) {
		at.fails("card", errDown, provider.Unknown)
		at.resolve(store.ResolveRepeated)
		at.serve("bank", at.process(nil).Middleware(at.pay))("1")
		at.parked()
	})
}

func TestTakeover_CompletedCallOutweighsNoEffect(t *testing.T) {
	tills(t, func(_ *testing.T, at *till) {
		at.fails("card", dedup.NoEffect(errDown), provider.Completed)
		at.serve("bank", at.process(nil).Middleware(at.pay))("1")
		at.parked()
	})
}

func TestTakeover_MakesTheRecordThatOfTheNewHandler(t *testing.T) {
	tills(t, func(_ *testing.T, at *till) {
		at.repeating()
		at.fails("card", dedup.NoEffect(errDown), provider.Rejected)
		at.fails("bank", errDown)
		at.fails("bank", errDown)
		at.serve("card", at.process(nil).Middleware(at.pay))("1")
		at.parked()
	})
}

func TestTakeover_RenamingOneOfTwoHandlersStrandsNothing(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(at *till){
		"retry": func(at *till) { at.fails("card", dedup.NoEffect(errDown)) },
		"redrive": func(at *till) {
			at.fails("card", dedup.Permanent(errDown))
			at.redrive()
		},
		"unknown outcome": func(at *till) {
			at.fails("card", errDown)
			at.oneOfTwo("credit card")("1")
			at.parked()
			at.resolve(store.ResolveReopened)
			at.redrive()
		},
		"fingerprint removed": func(at *till) {
			at.blind = true
			paying := at.process(func(*message.Message) (dedup.Fingerprint, error) { return ofHandler(at.t, "any fingerprint"), nil })
			at.route("credit card", "cards", paying.Middleware(func(*message.Message) ([]*message.Message, error) {
				return nil, dedup.NoEffect(errDown)
			}))("1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			tills(t, func(t *testing.T, at *till) {
				before(at)
				renamed := at.oneOfTwo("credit card")
				require.True(t, renamed("1"))
				require.True(t, renamed("1"))
				at.ended(1, 0)
			})
		})
	}
}

func TestTakeover_LeavesAnIntentToAHandlerOfTheSameProcess(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		paying := at.process(nil)
		card := at.route("card", "card", paying.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, dedup.NoEffect(errDown) }))
		require.False(t, card("1"))
		at.serve("bank", paying.Middleware(at.pay))("1")
		at.ended(0, 1)
	})
}

// diesBeforeRenew is the store of a process that gets no further than Renew.
type diesBeforeRenew struct{ consumer.LeasedStore }

func (diesBeforeRenew) Renew(context.Context, store.RecordClaim, int64) (store.RecordLease, error) {
	return store.RecordLease{}, errDown
}

func TestTakeover_ThatWasInterruptedIsFinishedByTheNextDelivery(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.fails("card", dedup.NoEffect(errDown))
		dying, err := consumer.NewLeased(diesBeforeRenew{at.store}, consumer.LeasedConfig{Recovery: consumer.Manual(), Config: consumer.Config{
			Name: "paying", Key: consumer.Metadata("order_id"), NackDelay: -1,
		}})
		require.NoError(t, err)
		require.False(t, at.route("bank", "bank", dying.Middleware(at.pay))("1"))
		require.True(t, at.oneOfTwo("bank")("1"))
		at.ended(1, 0)
	})
}
