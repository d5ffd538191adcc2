package layouts_test

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

var answer = store.Answer{Code: 201, Header: map[string][]string{"Location": {"/charges/1"}}, Body: payload}

func charge(key string) provider.Call {
	return provider.Call{Provider: "stripe", Operation: "charge", Key: key, Parameters: [32]byte{7}, Window: time.Hour, SuccessWindow: time.Hour, Reference: "ref-1"}
}

func (s shop) record(id string) store.RecordClaim {
	return store.RecordClaim{Claim: s.claim(paying, id), Key: keyOf(id), Lease: time.Hour, Holder: [16]byte{1}}
}

func (s shop) letter(of store.Consumer, id string) store.DeadLetter {
	claim := s.claim(of, id)
	return store.DeadLetter{
		Consumer: of, ClaimID: claim.ID, Scope: claim.Scope, Class: dedup.ClassPermanent, Reason: "is refused", Attempts: 1,
		Topic: "orders", MessageID: id, Metadata: metadata, Payload: payload,
	}
}

func (s shop) writeRecords() {
	ctx, leases := s.Context(), make(map[string]store.RecordLease)
	for _, id := range []string{"paid", "running", "retried", "unknown", "declined"} {
		claim := s.record(id)
		claim.Holder = [16]byte{2}
		lease, held, err := s.st.Take(ctx, claim)
		require.NoError(s, err)
		require.Nil(s, held)
		if leases[id] = lease; id != "declined" {
			_, err = s.st.OpenCall(ctx, lease, charge(id))
			require.NoError(s, err)
		}
	}
	require.NoError(s, s.st.CloseCall(ctx, leases["paid"], charge("paid"), provider.Completed))
	require.NoError(s, s.st.SettleRecord(ctx, leases["paid"], store.Ending{Answer: answer, AnswerKept: time.Hour}, nil))
	require.NoError(s, s.st.ReleaseRecord(ctx, leases["retried"], store.Release{Repeatable: true, Counted: true, Reason: "no answer"}))
	require.NoError(s, s.st.SettleRecord(ctx, leases["unknown"], store.Ending{Class: dedup.ClassIndeterminate, Reason: "no answer"}, nil))
	letter := s.letter(paying, "declined")
	require.NoError(s, s.st.SettleRecord(ctx, leases["declined"], store.Ending{Class: letter.Class, Reason: letter.Reason, Letter: &letter}, nil))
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
	require.Equal(s, []any{"paid", "ref-1", provider.Completed}, []any{calls[0].Key, calls[0].Reference, calls[0].Fate()})
	called, err := s.st.ListCalled(ctx, store.CallQuery{Provider: "stripe"}, 10)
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

// commit takes a free claim, and commits it with what write does.
func (s shop) commit(id string, write func(context.Context) error) {
	unit, held, err := s.st.Begin(s.Context(), s.claim(billing, id))
	require.NoError(s, err)
	require.Nil(s, held, id)
	if write != nil {
		require.NoError(s, write(unit.Context(s.Context())))
	}
	require.NoError(s, unit.Commit(s.Context()))
}

func (s shop) fail(id string, class dedup.Class) store.Settlement {
	settled, err := s.st.Fail(s.Context(), store.Failure{Claim: s.claim(billing, id), Class: class, MaxAttempts: 5, Letter: s.letter(billing, id)})
	require.NoError(s, err)
	return settled
}

func (s shop) writeClaims() {
	s.commit("billed", nil)
	s.fail("failing", dedup.ClassTransient)
	require.True(s, s.fail("poison", dedup.ClassPermanent).Buried)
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
