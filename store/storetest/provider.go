package storetest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// call opens a call that must be allowed, and returns its key.
func (b bench) call(lease store.RecordLease, call provider.Call) string {
	b.t.Helper()
	key, err := b.Calls.OpenCall(b.t.Context(), lease, call)
	require.NoError(b.t, err)
	return key
}

func (b bench) close(lease store.RecordLease, outcome provider.Outcome) {
	b.t.Helper()
	require.NoError(b.t, b.Calls.CloseCall(b.t.Context(), lease, charge, outcome))
}

func (b bench) called(claim store.RecordClaim) []store.MadeCall {
	b.t.Helper()
	made, err := b.Calls.Calls(b.t.Context(), claim.ID)
	require.NoError(b.t, err)
	return made
}

func calls() []fact {
	return []fact{
		{"a call keeps the key that it was first made with", withRecords | withCalls, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			require.Equal(t, "key-1", b.call(lease, charge))
			again := charge
			again.Key = "key-2"
			require.Equal(t, "key-1", b.call(lease, again))
			b.advance(2 * leaseLength)
			require.Equal(t, "key-1", b.call(b.reclaim(claim), again), "its next owner's too")
			refund := again
			refund.Operation = "POST /refunds"
			b.advance(time.Second)
			require.Equal(t, "key-2", b.call(b.reown(claim), refund), "another call has another")
			made := b.called(claim)
			require.Len(t, made, 2)
			require.Equal(t, []int{3, 1}, []int{made[0].Times, made[1].Times})
			require.Equal(t, refund.Operation, made[1].Operation)
		}},
		{"a call with other parameters is refused", withRecords | withCalls, func(t *testing.T, b bench) {
			lease := b.own(recordOf(t, "1"))
			b.call(lease, charge)
			other := charge
			other.Parameters[31] = 1
			_, err := b.Calls.OpenCall(t.Context(), lease, other)
			require.ErrorIs(t, err, provider.ErrParametersDiffer)
		}},
		{"when its window is over a call that may have taken effect is not made again", withRecords | withCalls, func(t *testing.T, b bench) {
			for outcome, closed := range map[provider.Outcome]bool{"": false, provider.Completed: true} {
				claim := recordOf(t, "1"+string(outcome))
				lease := b.own(claim)
				b.call(lease, charge)
				if closed {
					b.close(lease, outcome)
				}
				b.advance(charge.Window - time.Minute)
				lease = b.reclaim(claim)
				b.call(lease, charge)
				b.advance(2 * time.Minute)
				_, err := b.Calls.OpenCall(t.Context(), lease, charge)
				require.ErrorIs(t, err, provider.ErrWindowOver, "the window begins with the first call")
				require.Equal(t, outcome, b.called(claim)[0].Known)
			}
		}},
		{"without a window a call that may have taken effect is not made again", withRecords | withCalls, func(t *testing.T, b bench) {
			lease := b.own(recordOf(t, "1"))
			once := charge
			once.Window = 0
			b.call(lease, once)
			_, err := b.Calls.OpenCall(t.Context(), lease, once)
			require.ErrorIs(t, err, provider.ErrWindowOver)
			b.close(lease, provider.Rejected)
			b.call(lease, once)
		}},
		{"a call that did nothing begins no window", withRecords | withCalls, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			b.close(lease, provider.Rejected)
			require.Equal(t, provider.Rejected, b.called(claim)[0].Known)
			b.advance(2 * charge.Window)
			lease = b.reclaim(claim)
			b.call(lease, charge)
			require.NoError(t, b.Records.Extend(t.Context(), lease, 3*charge.Window))
			b.advance(charge.Window / 2)
			b.call(lease, charge)
			b.close(lease, provider.Rejected)
			b.advance(charge.Window)
			_, err := b.Calls.OpenCall(t.Context(), lease, charge)
			require.ErrorIs(t, err, provider.ErrWindowOver, "the call before it may have done something")
		}},
		{"calls that were dismissed are as if they had not been made, but for their key", withRecords | withCalls, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			b.advance(2 * charge.Window)
			require.ErrorIs(t, b.Calls.DismissCalls(t.Context(), store.RecordLease{ClaimID: claim.ID, LockVersion: 2, Generation: 1}, "ann", "asked the bank"), dedup.ErrLeaseLost)
			lease = b.reclaim(claim)
			require.NoError(t, b.Calls.DismissCalls(t.Context(), lease, "ann", "asked the bank"))
			other := charge
			other.Key, other.Parameters[0] = "key-2", 1
			require.Equal(t, "key-1", b.call(lease, other))
		}},
		{"a call that has taken effect is not dismissed with one that was unsettled", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			for _, by := range []string{"reconciler", "operator"} {
				claim, shipping := recordOf(t, by), charge
				shipping.Step = "shipping"
				lease := b.own(claim)
				b.call(lease, charge)
				b.close(lease, provider.Completed)
				b.call(lease, shipping)
				b.advance(2 * claim.Lease)
				if by == "operator" {
					release := store.Resolution{ClaimID: claim.ID, Seen: lease.LockVersion, Verb: store.ResolveReopened, Who: by, Why: "asked the bank"}
					require.NoError(t, b.Resolver.Resolve(t.Context(), release, nil))
				} else {
					require.NoError(t, b.Calls.DismissCalls(t.Context(), b.reclaim(claim), by, "asked the bank"))
				}
				made, err := b.Calls.Calls(t.Context(), claim.ID)
				require.NoError(t, err)
				fates := make(map[string]provider.Outcome)
				for _, one := range made {
					fates[one.Step] = one.Fate()
				}
				require.Equal(t, map[string]provider.Outcome{charge.Step: provider.Completed, "shipping": provider.Rejected}, fates, by)
			}
		}},
		{"a call that has succeeded is never dismissed, however often that is asked", withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			for _, by := range []string{"reconciler", "operator"} {
				for second, want := range map[provider.Outcome]provider.Outcome{
					provider.Unknown: provider.Rejected, provider.Rejected: provider.Rejected, provider.Failed: provider.Rejected, provider.Replayed: provider.Replayed,
				} {
					claim, shipping := recordOf(t, by+string(second)), charge
					shipping.Step = "shipping"
					lease := b.own(claim)
					b.call(lease, charge)
					b.close(lease, provider.Completed)
					b.call(lease, shipping)
					require.NoError(t, b.Calls.CloseCall(t.Context(), lease, shipping, second))
					for range 2 {
						if by == "operator" {
							b.advance(2 * claim.Lease)
							release := store.Resolution{ClaimID: claim.ID, Seen: lease.LockVersion, Verb: store.ResolveReopened, Who: by, Why: "asked the bank"}
							require.NoError(t, b.Resolver.Resolve(t.Context(), release, nil))
							lease = b.reclaim(claim)
						} else {
							require.NoError(t, b.Calls.DismissCalls(t.Context(), lease, by, "asked the bank"))
						}
					}
					made, err := b.Calls.Calls(t.Context(), claim.ID)
					require.NoError(t, err)
					fates := make(map[string]provider.Outcome)
					for _, one := range made {
						fates[one.Step] = one.Fate()
					}
					require.Equal(t, map[string]provider.Outcome{charge.Step: provider.Completed, "shipping": want}, fates, "%s, beside one that is %s", by, second)
				}
			}
		}},
		{"the next generation makes its calls afresh", withRecords | withCalls, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil))
			b.advance(2 * charge.Window)
			renewed, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
			require.NoError(t, err)
			next := charge
			next.Key, next.Parameters[0] = "key-2", 1
			require.Equal(t, "key-2", b.call(renewed, next))
			made := b.called(claim)
			require.Equal(t, []int{1, 2}, []int{made[0].Generation, made[1].Generation})
		}},
		{"a call is noted only while the lease lives, what it came to always", withRecords | withCalls, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			b.advance(2 * leaseLength)
			_, err := b.Calls.OpenCall(t.Context(), lease, charge)
			require.ErrorIs(t, err, dedup.ErrLeaseLost, "another may take the record at any time")
			b.reclaim(claim)
			b.close(lease, provider.Completed)
			require.Equal(t, provider.Completed, b.called(claim)[0].Known)
		}},
		{"a call that is wrong is refused with its field", withRecords | withCalls, func(t *testing.T, b bench) {
			lease := b.own(recordOf(t, "1"))
			for field, spoil := range map[string]func(*provider.Call){
				"Provider":  func(call *provider.Call) { call.Provider = "" },
				"Step":      func(call *provider.Call) { call.Step = strings.Repeat("x", 256) },
				"Operation": func(call *provider.Call) { call.Operation = strings.Repeat("x", 256) },
				"Key":       func(call *provider.Call) { call.Key = strings.Repeat("x", 256) },
				"Window":    func(call *provider.Call) { call.Window = -1 },
			} {
				bad := charge
				spoil(&bad)
				_, err := b.Calls.OpenCall(t.Context(), lease, bad)
				require.ErrorContains(t, err, field)
			}
		}},
	}
}

// reown ends the present lease and takes the record over.
func (b bench) reown(claim store.RecordClaim) store.RecordLease {
	b.t.Helper()
	b.advance(2 * leaseLength)
	return b.reclaim(claim)
}

func references() []fact {
	return []fact{
		{"a call keeps its first reference, and the windows that it was opened with last", withRecords | withCalls | withReferences, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease, call := b.own(claim), charge
			call.Reference = "first"
			b.call(lease, call)
			require.Equal(t, new(time.Duration(0)), b.called(claim)[0].SuccessWindow, "none is not unknown")
			call.Reference, call.Window, call.SuccessWindow = "second", time.Hour+time.Microsecond, 45*24*time.Hour
			b.call(lease, call)
			b.close(lease, provider.Completed)
			made := b.called(claim)[0]
			require.Equal(t, []any{"first", &call.Window, &call.SuccessWindow}, []any{made.Reference, made.Window, made.SuccessWindow})
		}},
		{"a call keeps the last amount that it was opened with", withRecords | withCalls | withAmounts, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease, call := b.own(claim), charge
			b.call(lease, call)
			require.Zero(t, b.called(claim)[0].Amount)
			for _, call.Amount = range []provider.Amount{{Minor: 1<<62 + 1, Currency: "IDR"}, {Currency: "EUR"}} {
				b.call(lease, call)
				require.Equal(t, call.Amount, b.called(claim)[0].Amount)
			}
			b.call(lease, charge)
			b.close(lease, provider.Completed)
			require.Equal(t, call.Amount, b.called(claim)[0].Amount, "a try that states none leaves it")
		}},
		{"a call without a reference is listed with that of its intent and step", withRecords | withCalls | withReferences, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.call(b.own(claim), charge)
			ctx := provider.WithIntent(t.Context(), provider.Intent{Consumer: claim.Consumer.Name, Key: claim.Key, Generation: 1})
			given, err := provider.Reference(provider.WithStep(ctx, charge.Step))
			require.NoError(t, err)
			require.Equal(t, given, b.called(claim)[0].Reference)
			claim = recordOf(t, "2")
			claim.WithholdKey = true
			b.call(b.own(claim), charge)
			require.Empty(t, b.called(claim)[0].Reference, "unless the key is withheld")
		}},
	}
}
