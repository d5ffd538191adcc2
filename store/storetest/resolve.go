package storetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

func resolution(claim store.RecordClaim, seen int64, verb store.Verb) store.Resolution {
	return store.Resolution{ClaimID: claim.ID, Seen: seen, Verb: verb, Retention: day, Who: "ann", Why: "asked the bank"}
}

// resolve changes an unresolved record as it is, and expects to be allowed.
func (b bench) resolve(claim store.RecordClaim, verb store.Verb) {
	b.t.Helper()
	require.NoError(b.t, b.Resolver.Resolve(b.t.Context(), resolution(claim, b.find(claim).Record.LockVersion, verb), nil))
}

func (b bench) unresolved(grace time.Duration) []store.Unresolved {
	b.t.Helper()
	listed, err := b.Resolver.Unresolved(b.t.Context(), billing.Name, grace, 0, 100)
	require.NoError(b.t, err)
	return listed
}

func claimsOf(listed []store.Unresolved) (ids []dedup.ClaimID) {
	for _, one := range listed {
		ids = append(ids, one.ClaimID)
	}
	return ids
}

func resolving() []fact {
	return append(lost(lossesToPeople, withRecords|withResolver), []fact{
		{"records whose outcome is unknown are listed, the oldest first, and no others", withRecords | withResolver, listing},
		{"an unresolved record comes with its key and its calls", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.call(b.own(claim), charge)
			b.advance(2 * leaseLength)
			listed := b.unresolved(0)
			require.Len(t, listed, 1)
			require.Equal(t, dedup.Key{Scope: "tenant", ID: "1"}, listed[0].Key)
			require.Equal(t, b.called(claim), listed[0].Calls)
			require.Equal(t, "key-1", listed[0].Calls[0].Key)
			require.Equal(t, b.find(claim).Record, listed[0].Record)
		}},
		{"a record is resolved as completed, failed or to be run", withRecords | withResolver, func(t *testing.T, b bench) {
			for verb, verdict := range map[store.Verb]dedup.Verdict{
				store.ResolveCompleted: dedup.Replay, store.ResolveFailed: dedup.FailedBefore, store.ResolveReopened: dedup.Retry,
			} {
				dead, unknown := recordOf(t, "dead"+string(verb)), recordOf(t, "unknown"+string(verb))
				require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(unknown), store.Ending{Class: dedup.ClassIndeterminate}, nil))
				b.own(dead)
				b.advance(2 * leaseLength)
				for _, claim := range []store.RecordClaim{dead, unknown} {
					b.resolve(claim, verb)
					require.Equal(t, verdict, b.verdict(claim))
					require.Equal(t, 1, b.find(claim).Record.Generation, "its keys for providers stay")
				}
			}
			require.Empty(t, b.unresolved(0))
		}},
		{"duplicates of a resolved record get the answer that was given", withRecords | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			b.advance(2 * leaseLength)
			asked := resolution(claim, 1, store.ResolveCompleted)
			asked.Answer = store.Answer{Code: 201, Header: map[string][]string{"A": {"1"}}, Body: []byte("made")}
			require.NoError(t, b.Resolver.Resolve(t.Context(), asked, nil))
			require.Equal(t, asked.Answer, b.find(claim).Answer)
			b.advance(asked.Retention)
			require.Equal(t, dedup.Expired, b.verdict(claim))
		}},
		{"a record that was reopened is run as if it never had been, with the same keys", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.call(b.own(claim), charge)
			b.advance(2 * charge.Window)
			require.Equal(t, 1, b.reclaim(claim).Attempts)
			b.advance(2 * leaseLength)
			b.resolve(claim, store.ResolveReopened)
			lease := b.reclaim(claim)
			require.Zero(t, lease.Attempts)
			require.Less(t, lease.Age, time.Minute)
			again := charge
			again.Key = "key-2"
			require.Equal(t, "key-1", b.call(lease, again))
		}},
		{"reopening leaves what is known of an earlier generation", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil))
			renewed, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
			require.NoError(t, err)
			b.call(renewed, charge)
			b.close(lease, provider.Completed) // its answer comes late
			b.advance(2 * leaseLength)
			b.resolve(claim, store.ResolveReopened)
			made := b.called(claim)
			require.Equal(t, []provider.Outcome{provider.Completed, provider.Rejected}, []provider.Outcome{made[0].Known, made[1].Known})
		}},
		{"what is written with a resolution is committed with it or not at all", withWrites | withRecords | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			b.advance(2 * leaseLength)
			write := func(value string, failure error) func(ctx context.Context) error {
				return func(ctx context.Context) error {
					require.NoError(t, b.Write(ctx, value))
					return failure
				}
			}
			asked := resolution(claim, 1, store.ResolveCompleted)
			require.ErrorIs(t, b.Resolver.Resolve(t.Context(), asked, write("one", errWrite)), errWrite)
			require.Len(t, b.unresolved(0), 1)
			require.NoError(t, b.Resolver.Resolve(t.Context(), asked, write("two", nil)))
			require.ErrorIs(t, b.Resolver.Resolve(t.Context(), asked, write("three", nil)), dedup.ErrLeaseLost)
			b.written("two")
		}},
		{"a record is resolved only while its outcome is unknown, and as it was seen", withRecords | withResolver, onlyUnknown},
		{"each change is recorded with who and why", withRecords | withResolver, func(t *testing.T, b bench) {
			b.advance(30 * day)
			first, second := recordOf(t, "1"), recordOf(t, "2")
			b.own(first)
			b.own(second)
			b.advance(2 * leaseLength)
			b.resolve(first, store.ResolveReopened)
			b.resolve(second, store.ResolveCompleted)
			entries, err := b.Resolver.Resolutions(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 2)
			for i, wanted := range []store.ResolvedEntry{
				{ClaimID: second.ID, Verb: store.ResolveCompleted, Who: "ann", Why: "asked the bank"},
				{ClaimID: first.ID, Verb: store.ResolveReopened, Who: "ann", Why: "asked the bank"},
			} {
				require.WithinDuration(t, b.find(first).Now, entries[i].At, time.Minute, "the store's time")
				wanted.At = entries[i].At
				require.Equal(t, wanted, entries[i])
			}
			latest, err := b.Resolver.Resolutions(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, entries[:1], latest)
		}},
		{"what an owner has found out is recorded too", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			found, asked := recordOf(t, "1"), recordOf(t, "2")
			ending := store.Ending{Class: dedup.ClassPermanent, Who: "reconciler", Why: "declined"}
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(found), ending, nil))
			require.NoError(t, b.Calls.DismissCalls(t.Context(), b.own(asked), "reconciler", "no charge"))
			entries, err := b.Resolver.Resolutions(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 2)
			require.Equal(t, []store.Verb{store.ResolveReopened, store.ResolveFailed}, []store.Verb{entries[0].Verb, entries[1].Verb})
			require.Equal(t, []string{"reconciler", "declined"}, []string{entries[1].Who, entries[1].Why})
		}},
		{"a resolution that is wrong is refused with its field", withRecords | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			b.advance(2 * leaseLength)
			for field, spoil := range map[string]func(*store.Resolution){
				"Who":       func(asked *store.Resolution) { asked.Who = "" },
				"Who: 256":  func(asked *store.Resolution) { asked.Who = strings.Repeat("x", 256) },
				"Why":       func(asked *store.Resolution) { asked.Why = "" },
				"Why: 256":  func(asked *store.Resolution) { asked.Why = strings.Repeat("x", 256) },
				"Verb":      func(asked *store.Resolution) { asked.Verb = "forget" },
				"Retention": func(asked *store.Resolution) { asked.Retention = 0 },
			} {
				bad := resolution(claim, 1, store.ResolveFailed)
				spoil(&bad)
				require.ErrorContains(t, b.Resolver.Resolve(t.Context(), bad, nil), field)
			}
			require.Len(t, b.unresolved(0), 1)
			for _, limit := range []int{-1, 0, 1001} {
				_, err := b.Resolver.Unresolved(t.Context(), billing.Name, 0, 0, limit)
				require.ErrorContains(t, err, "limit")
				_, err = b.Resolver.Resolutions(t.Context(), limit)
				require.ErrorContains(t, err, "limit")
			}
		}},
		{"a key that is withheld is shown as a digest", withRecords | withResolver, func(t *testing.T, b bench) {
			secret := dedup.Key{Scope: "ann@example.org", ID: "iban DE02"}
			claim := store.RecordClaim{Claim: claimFor(t, billing, secret), Key: secret, WithholdKey: true, Lease: leaseLength}
			b.own(claim)
			b.advance(2 * leaseLength)
			scope, id := claim.KeptKey()
			require.NotContains(t, scope+id, "ann")
			require.NotContains(t, scope+id, "DE02")
			require.Equal(t, scope, b.find(claim).Scope)
			listed := b.unresolved(0)
			require.Len(t, listed, 1)
			require.Equal(t, dedup.Key{Scope: scope, ID: id}, listed[0].Key)

			other := secret
			other.ID = "another"
			again := claim
			again.Claim, again.Key = claimFor(t, billing, other), other
			b.own(again)
			require.Equal(t, scope, b.find(again).Scope, "one scope has one digest")
		}},
		{"a former owner's call that did nothing leaves the window of its successor's call", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			former := b.own(claim)
			b.call(former, charge)
			b.advance(2 * leaseLength)
			b.resolve(claim, store.ResolveReopened)
			b.call(b.reclaim(claim), charge)
			b.close(former, provider.Rejected)
			b.advance(charge.Window)
			_, err := b.Calls.OpenCall(t.Context(), b.reclaim(claim), charge)
			require.ErrorIs(t, err, provider.ErrWindowOver)
		}},
	}...)
}

func listing(t *testing.T, b bench) {
	settle := func(key string, class dedup.Class) store.RecordClaim {
		claim := recordOf(t, key)
		require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(claim), store.Ending{Class: class}, nil))
		b.advance(time.Second)
		return claim
	}
	release := func(key string, repeatable bool) store.RecordClaim {
		claim := recordOf(t, key)
		require.NoError(t, b.Records.ReleaseRecord(t.Context(), b.own(claim), store.Release{Repeatable: repeatable}))
		b.advance(time.Second)
		return claim
	}
	dead := recordOf(t, "dead")
	b.own(dead)
	b.advance(time.Second)
	indeterminate := settle("indeterminate", dedup.ClassIndeterminate)
	unsure := release("unsure", false)
	settle("completed", "")
	settle("declined", dedup.ClassPermanent)
	release("released", true)
	for _, consumer := range []store.Consumer{{Name: "shipping", Retention: day}, {Name: billing.Name, Retention: day, Shadow: true}} {
		other := recordOf(t, "of another consumer")
		other.Claim = claimFor(t, consumer, other.Key)
		b.own(other)
	}
	b.advance(2 * leaseLength)
	b.own(recordOf(t, "alive"))

	require.Equal(t, []dedup.ClaimID{dead.ID, indeterminate.ID, unsure.ID}, claimsOf(b.unresolved(0)))
	require.Equal(t, []dedup.ClaimID{indeterminate.ID}, claimsOf(b.unresolved(day)), "the owners may still be heard of")
	first, err := b.Resolver.Unresolved(t.Context(), billing.Name, 0, 0, 1)
	require.NoError(t, err)
	require.Equal(t, []dedup.ClaimID{dead.ID}, claimsOf(first))
	rest, err := b.Resolver.Unresolved(t.Context(), billing.Name, 0, 1, 10)
	require.NoError(t, err)
	require.Equal(t, []dedup.ClaimID{indeterminate.ID, unsure.ID}, claimsOf(rest))
}

func onlyUnknown(t *testing.T, b bench) {
	known := map[string]func(lease store.RecordLease) error{
		"alive": func(store.RecordLease) error { return nil },
		"released": func(lease store.RecordLease) error {
			return b.Records.ReleaseRecord(t.Context(), lease, store.Release{Repeatable: true})
		},
		"completed": func(lease store.RecordLease) error {
			return b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil)
		},
		"declined": func(lease store.RecordLease) error {
			return b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil)
		},
	}
	refused := func(claim store.RecordClaim, seen int64) {
		for _, verb := range []store.Verb{store.ResolveCompleted, store.ResolveFailed, store.ResolveReopened} {
			before := b.find(claim).Record
			require.ErrorIs(t, b.Resolver.Resolve(t.Context(), resolution(claim, seen, verb), nil), dedup.ErrLeaseLost)
			require.Equal(t, before, b.find(claim).Record)
		}
	}
	for how, end := range known {
		claim := recordOf(t, how)
		require.NoError(t, end(b.own(claim)))
		refused(claim, b.find(claim).Record.LockVersion)
	}
	dead := recordOf(t, "dead")
	b.own(dead)
	b.advance(2 * leaseLength)
	seen := b.reclaim(dead).LockVersion - 1
	b.advance(2 * leaseLength)
	refused(dead, seen)
	entries, err := b.Resolver.Resolutions(t.Context(), 10)
	require.NoError(t, err)
	require.Empty(t, entries)
}
