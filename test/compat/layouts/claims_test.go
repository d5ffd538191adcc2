package layouts_test

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// reference is that of every call to the acquirer.
const reference = "ref-1"

var answer = store.Answer{Code: 201, Header: map[string][]string{"Location": {"/charges/1"}}, Body: payload}

func charge(key string) provider.Call {
	call := provider.Call{Provider: "acquirer", Operation: "charge", Key: key, Parameters: [32]byte{7}, Window: time.Hour}
	return with(with(call, "SuccessWindow", time.Hour), "Reference", reference)
}

func (s shop) record(id string) store.RecordClaim {
	return store.RecordClaim{Claim: s.claim(paying, id), Key: keyOf(id), Lease: time.Hour, Holder: [16]byte{1}}
}

func (s shop) letter(of store.Consumer, id string) store.DeadLetter {
	claim := s.claim(of, id)
	return with(store.DeadLetter{
		Consumer: of, ClaimID: claim.ID, Class: dedup.ClassPermanent, Reason: "is refused", Attempts: 1,
		Topic: "orders", MessageID: id, Metadata: metadata, Payload: payload,
	}, "Scope", scope)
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
