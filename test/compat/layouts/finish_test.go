package layouts_test

import (
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// finish does all that the writer has left.
func (s shop) finish() {
	require.NoError(s, s.st.(store.Checking).Check(s.Context(), store.UseService))
	s.finishRecords()
	s.finishPayment()
	if st, is := s.st.(transactional); is {
		s.finishClaims()
		s.finishOutbox(st)
	}
	if st, is := s.st.(withSagas); is {
		s.finishSaga(st)
		s.finishPayingSaga(st)
	}
	if st, is := s.st.(store.Deferring); is && s.writer >= withServices {
		s.finishDeferred(st)
	}
}

// held delivers an intent again, and returns the record that keeps it from running.
func (s shop) held(id string, status dedup.Status) *store.HeldRecord {
	claim := s.record(id)
	_, held, err := s.st.Take(s.Context(), claim)
	require.NoError(s, err)
	require.NotNil(s, held, id)
	require.Equal(s, status, held.Record.Status, id)
	require.True(s, claim.Fingerprint.Equal(held.Record.Fingerprint), id)
	return held
}

// pay completes a released record, and returns its lease and the key of its call.
func (s shop) pay(id string) (store.RecordLease, string) {
	released := s.held(id, dedup.Processing).Record
	require.Eventually(s, func() bool { // on DynamoDB, the clock of a new process is up to a second behind
		now, err := s.st.Now(s.Context())
		return err == nil && now.After(released.LockedUntil)
	}, patience, glance)
	lease, err := s.st.Reclaim(s.Context(), s.record(id), released.LockVersion)
	require.NoError(s, err)
	key, err := s.st.OpenCall(s.Context(), lease, charge("new key"))
	require.NoError(s, err)
	require.NoError(s, s.st.SettleRecord(s.Context(), lease, store.Ending{}, nil))
	s.held(id, dedup.Completed)
	return lease, key
}

func (s shop) finishRecords() {
	ctx := s.Context()
	require.Equal(s, answer, s.held("paid", dedup.Completed).Answer)
	calls, err := s.st.Calls(ctx, s.record("paid").ID)
	require.NoError(s, err)
	require.Len(s, calls, 1)
	wanted := reference
	if s.writer < withReferences {
		wanted = calls[0].DerivedReference(paying.Name, keyOf("paid"))
	}
	require.Equal(s, []any{"paid", wanted, provider.Completed}, []any{calls[0].Key, calls[0].Reference, calls[0].Fate()})
	called, err := s.st.ListCalled(ctx, store.CallQuery{Provider: "acquirer"}, 10)
	require.NoError(s, err)
	require.Len(s, called, 4)

	_, err = s.st.Reclaim(ctx, s.record("running"), s.held("running", dedup.Processing).Record.LockVersion)
	require.ErrorIs(s, err, dedup.ErrLeaseLive, "its owner's lease holds")

	lease, key := s.pay("retried")
	require.Equal(s, "retried", key, "a call keeps its first key")
	require.Equal(s, 1, lease.Attempts)

	unknown, err := s.st.Unresolved(ctx, paying.Name, 0, 0, 10)
	require.NoError(s, err)
	require.Len(s, unknown, 1)
	require.Equal(s, keyOf("unknown"), unknown[0].Key)
	require.NoError(s, s.st.Resolve(ctx, store.Resolution{
		ClaimID: unknown[0].ClaimID, Seen: unknown[0].Record.LockVersion, Generation: 1, Verb: store.ResolveCompleted, Retention: time.Hour, Who: who, Why: why,
	}, nil))
	s.held("unknown", dedup.Completed)

	s.held("declined", dedup.Failed)
	s.redrive(s.letter(paying, "declined"))
	lease, _ = s.pay("declined")
	require.Equal(s, 2, lease.Generation)
}

// redrive finds the only letter of a consumer, lets its intent run again, and removes it.
func (s shop) redrive(want store.DeadLetter) {
	ctx, which := s.Context(), store.LetterQuery{Consumer: want.Consumer.Name}
	listed, err := s.st.ListLetters(ctx, which, 10)
	require.NoError(s, err)
	require.Len(s, listed, 1)
	found, err := s.st.FindLetter(ctx, listed[0].ID)
	require.NoError(s, err)
	found.Consumer.Retention, found.Scope = want.Consumer.Retention, want.Scope // a letter need not have them
	require.Equal(s, want, found.DeadLetter)
	order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: want.ID(), Who: who, Why: why}}
	if _, sends := s.st.(transactional); sends {
		_, err = s.st.Redrive(ctx, order)
	} else if err = s.st.(store.Releasing).ReleaseLetter(ctx, order); err == nil {
		err = s.st.DropLetter(ctx, order.LetterOrder)
	}
	require.NoError(s, err)
	listed, err = s.st.ListLetters(ctx, which, 10)
	require.NoError(s, err)
	require.Empty(s, listed)
}

func (s shop) finishClaims() {
	for id, status := range map[string]dedup.Status{"billed": dedup.Completed, "poison": dedup.Failed} {
		claim := s.claim(billing, id)
		_, held, err := s.st.Begin(s.Context(), claim)
		require.NoError(s, err)
		require.NotNil(s, held, id)
		require.Equal(s, status, held.Record.Status)
		require.True(s, claim.Fingerprint.Equal(held.Record.Fingerprint), id)
	}
	require.Equal(s, 2, s.fail("failing", dedup.ClassTransient).Attempts)
	s.commit("failing", nil)
	s.redrive(s.letter(billing, "poison"))
	s.commit("poison", nil)
}

func (s shop) finishOutbox(st transactional) {
	s.send(st, "flowing", "third", 0)
	s.relay(st, "", map[string][]string{"flowing": {"first", "second", "third"}, "delayed": {"due"}, "declined": {"declined"}, "poison": {"poison"}}, 3)
	dead, err := st.ListParked(s.Context(), 0, 10, true)
	require.NoError(s, err)
	require.Len(s, dead, 1)
	require.NoError(s, st.RetryParked(s.Context(), store.Order{Number: dead[0].Number, Who: who, Why: why}))
	s.relay(st, "", map[string][]string{"blocked": {"dead", "parked", "behind"}}, 0)
	state, err := st.State(s.Context())
	require.NoError(s, err)
	require.EqualValues(s, 1, state.Delayed)
	require.Zero(s, state.Oldest())
}

func (s shop) finishSaga(st withSagas) {
	shipping, runner := s.shipping(st, "finisher", nil)
	parked, err := shipping.Start(s.Context(), keyOf("parked"), parcel{})
	require.NoError(s, err)
	require.True(s, parked.Joined)
	require.NoError(s, saga.NewOperator(st).Retry(s.Context(), parked.ID, who, why)) // by the rules that the writer has stored
	s.runUntil(runner.Run, func(t *assert.CollectT) {
		for id, steps := range map[string][]string{"parked": {"writer packs", "finisher ships"}, "due": {"finisher packs", "finisher ships"}} {
			found, err := shipping.Find(s.Context(), keyOf(id))
			require.NoError(t, err)
			require.Equal(t, store.SagaCompleted, found.Status)
			require.Equal(t, steps, found.Data.Steps)
		}
	})
}
