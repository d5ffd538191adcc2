package storetest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// leaseLength is much longer than a test runs, so that leases end only when it moves the clock.
const leaseLength = time.Hour

// recordOf is billing's claim on a key, on the leased path.
func recordOf(t testing.TB, id string) store.RecordClaim {
	t.Helper()
	key := dedup.Key{Scope: "tenant", ID: id}
	return store.RecordClaim{Claim: claimFor(t, billing, key), Key: key, Lease: leaseLength}
}

// own takes the record and expects to get it.
func (b bench) own(claim store.RecordClaim) store.RecordLease {
	b.t.Helper()
	lease, held, err := b.Records.Take(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	return lease
}

// reclaim takes the record over as it is, and expects to get it.
func (b bench) reclaim(claim store.RecordClaim) store.RecordLease {
	b.t.Helper()
	lease, err := b.Records.Reclaim(b.t.Context(), claim, b.find(claim).Record.LockVersion)
	require.NoError(b.t, err)
	return lease
}

// find returns the record of a claim that has one.
func (b bench) find(claim store.RecordClaim) *store.HeldRecord {
	b.t.Helper()
	held, err := b.Records.Find(b.t.Context(), claim.ID, "")
	require.NoError(b.t, err)
	require.NotNil(b.t, held)
	return held
}

func (b bench) verdict(claim store.RecordClaim) dedup.Verdict {
	b.t.Helper()
	held := b.find(claim)
	return dedup.Decide(held.Record, claim.Fingerprint, held.Now)
}

func (b bench) advance(d time.Duration) {
	b.t.Helper()
	require.NoError(b.t, b.Advance(b.t.Context(), d))
}

func owning() []fact {
	return []fact{
		{"of many concurrent claims exactly one owns the record", withRecords, oneOwner},
		{"a held record comes with its fingerprint, its scope and the store's time", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			fingerprint, err := dedup.FingerprintFrom(append([]byte{1}, make([]byte, 32)...))
			require.NoError(t, err)
			claim.Fingerprint = fingerprint
			lease := b.own(claim)
			require.Equal(t, store.RecordLease{ClaimID: claim.ID, Consumer: billing, LockVersion: 1, Generation: 1, Namespace: lease.Namespace}, lease)
			_, held, err := b.Records.Take(t.Context(), recordOf(t, "1"))
			require.NoError(t, err)
			require.True(t, held.Record.Fingerprint.Equal(fingerprint))
			require.Equal(t, "tenant", held.Scope)
			require.WithinDuration(t, held.Now.Add(leaseLength), held.Record.LockedUntil, time.Minute)
			require.Equal(t, dedup.Busy, b.verdict(claim))
		}},
		{"who owns a record without knowing it gets it again, with a new lease", withRecords, unknowingly},
		{"a record of another scope is not found", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			for scope, found := range map[string]bool{"": true, "tenant": true, "other": false} {
				held, err := b.Records.Find(t.Context(), claim.ID, scope)
				require.NoError(t, err)
				require.Equal(t, found, held != nil)
			}
		}},
		{"a lease that lives can't be reclaimed", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			_, err := b.Records.Reclaim(t.Context(), claim, lease.LockVersion)
			require.ErrorIs(t, err, dedup.ErrLeaseLive)
			b.advance(leaseLength / 2)
			require.NoError(t, b.Records.Extend(t.Context(), lease, leaseLength))
			b.advance(leaseLength * 3 / 4)
			_, err = b.Records.Reclaim(t.Context(), claim, lease.LockVersion)
			require.ErrorIs(t, err, dedup.ErrLeaseLive, "an extension moved its end")
			require.NoError(t, b.Records.Extend(t.Context(), lease, time.Millisecond), "an extension may bring it closer")
			b.advance(time.Second + b.Skew)
			b.reclaim(claim)
		}},
		{"of many who reclaim a lease that has run out exactly one owns it", withRecords, oneReclaims},
		{"a lease that was extended just before is not stolen", withRecords, extendedInTime},
		{"an owner whose lease has run out owns the record until another has taken it", withRecords, func(t *testing.T, b bench) {
			late, settled := recordOf(t, "late"), recordOf(t, "settled")
			lateLease, settledLease := b.own(late), b.own(settled)
			b.advance(2 * leaseLength)
			require.Equal(t, dedup.Recover, b.verdict(late))
			require.NoError(t, b.Records.Extend(t.Context(), lateLease, leaseLength))
			require.Equal(t, dedup.Busy, b.verdict(late))
			require.NoError(t, b.Records.SettleRecord(t.Context(), settledLease, store.Ending{}, nil))
			require.Equal(t, dedup.Replay, b.verdict(settled))
		}},
		{"a released record can be taken over at once, and says how the run ended", withRecords, func(t *testing.T, b bench) {
			for verdict, repeatable := range map[dedup.Verdict]bool{dedup.Retry: true, dedup.Recover: false} {
				claim := recordOf(t, string(verdict))
				ended := store.Release{Repeatable: repeatable, Reason: "no \x00 answer"}
				require.NoError(t, b.Records.ReleaseRecord(t.Context(), b.own(claim), ended))
				require.Equal(t, verdict, b.verdict(claim))
				require.Equal(t, "no \x00 answer", b.find(claim).Reason)
				b.reclaim(claim)
				require.Equal(t, dedup.Busy, b.verdict(claim))
			}
		}},
		{"a run whose owner died counts as an attempt, one that was released if its owner says so", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			require.Zero(t, lease.Attempts)
			b.advance(2 * leaseLength)
			lease = b.reclaim(claim)
			require.Equal(t, 1, lease.Attempts, "died")
			for i, ended := range []store.Release{{Repeatable: true, Counted: true}, {Counted: true}, {Repeatable: true}, {}} {
				require.NoError(t, b.Records.ReleaseRecord(t.Context(), lease, ended))
				lease = b.reclaim(claim)
				require.Equal(t, []int{2, 3, 3, 3}[i], lease.Attempts, "%+v", ended)
				require.Equal(t, lease.Attempts, b.find(claim).Attempts)
			}
		}},
		{"a lease knows how long ago its generation began", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			require.Zero(t, b.own(claim).Age)
			b.advance(2 * leaseLength)
			lease := b.reclaim(claim)
			require.InDelta(t, 2*leaseLength, lease.Age, float64(time.Minute))
			require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil))
			renewed, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
			require.NoError(t, err)
			require.Less(t, renewed.Age, time.Minute)
		}},
	}
}

func oneOwner(t *testing.T, b bench) {
	var owners atomic.Int64
	var team sync.WaitGroup
	for range 50 {
		team.Go(func() {
			lease, held, err := b.Records.Take(t.Context(), recordOf(t, "1"))
			switch {
			case err != nil:
				t.Errorf("take: %v", err)
			case held == nil:
				owners.Add(1)
			case held.Record.LockVersion != 1 || lease.LockVersion != 0:
				t.Errorf("found version %d with lease %d", held.Record.LockVersion, lease.LockVersion)
			}
		})
	}
	team.Wait()
	require.EqualValues(t, 1, owners.Load())
}

func oneReclaims(t *testing.T, b bench) {
	claim := recordOf(t, "1")
	dead := b.own(claim)
	b.advance(2 * leaseLength)
	var owners atomic.Int64
	var team sync.WaitGroup
	for range 20 {
		team.Go(func() {
			lease, err := b.Records.Reclaim(t.Context(), claim, dead.LockVersion)
			switch {
			case err == nil:
				owners.Add(lease.LockVersion)
			case !errors.Is(err, dedup.ErrLeaseLost):
				t.Errorf("reclaim: %v", err)
			}
		})
	}
	team.Wait()
	require.EqualValues(t, dead.LockVersion+1, owners.Load())
}

// extendedInTime lets owners and their successors race for leases that have run out.
func extendedInTime(t *testing.T, b bench) {
	leases := make([]store.RecordLease, 100)
	for i := range leases {
		leases[i] = b.own(recordOf(t, fmt.Sprint(i)))
	}
	b.advance(2 * leaseLength)
	for i, lease := range leases {
		var team sync.WaitGroup
		var extended, reclaimed error
		team.Go(func() { extended = b.Records.Extend(t.Context(), lease, leaseLength) })
		team.Go(func() {
			_, reclaimed = b.Records.Reclaim(t.Context(), recordOf(t, fmt.Sprint(i)), lease.LockVersion)
		})
		team.Wait()
		if extended == nil {
			require.ErrorIs(t, reclaimed, dedup.ErrLeaseLive)
			continue
		}
		require.ErrorIs(t, extended, dedup.ErrLeaseLost)
		require.NoError(t, reclaimed)
	}
}

// unknowingly acquires a record in each possible way, as if the reply were lost.
func unknowingly(t *testing.T, b bench) {
	claim := recordOf(t, "1")
	claim.Holder[0] = 1
	again := func(wanted store.RecordLease) {
		t.Helper()
		b.advance(2 * leaseLength)
		lease := b.own(claim)
		require.Equal(t, []int64{wanted.LockVersion, int64(wanted.Generation), int64(wanted.Attempts)},
			[]int64{lease.LockVersion, int64(lease.Generation), int64(lease.Attempts)})
		require.Equal(t, dedup.Busy, b.verdict(claim), "its lease lives")
		other := claim
		other.Holder[0] = 2
		for _, one := range []store.RecordClaim{other, recordOf(t, "1")} {
			_, held, err := b.Records.Take(t.Context(), one)
			require.NoError(t, err)
			require.NotNil(t, held)
		}
	}
	lease := b.own(claim)
	again(lease)
	b.advance(2 * leaseLength)
	lease = b.reclaim(claim)
	require.Equal(t, 1, lease.Attempts)
	again(lease)
	require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil))
	renewed, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
	require.NoError(t, err)
	again(renewed)
	require.NoError(t, b.Records.ReleaseRecord(t.Context(), renewed, store.Release{}))
	_, held, err := b.Records.Take(t.Context(), claim)
	require.NoError(t, err)
	require.NotNil(t, held, "it has let go of it since")
	b.reclaim(recordOf(t, "1"))
	_, held, err = b.Records.Take(t.Context(), claim)
	require.NoError(t, err)
	require.NotNil(t, held, "another has taken it over")
}

func keys() []fact {
	return []fact{
		{"only new keys flood a scope, and only for a minute", withBase | withRecords, flooding},
		{"shadow claims and those of other consumers are apart", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			for _, consumer := range []store.Consumer{
				{Name: billing.Name, Retention: day, Shadow: true}, {Name: "shipping", Retention: day},
			} {
				other := claim
				other.Claim = claimFor(t, consumer, claim.Key)
				require.Equal(t, consumer, b.own(other).Consumer)
			}
		}},
		{"a claim's own times take no part", withBase | withRecords, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for i, off := range []time.Duration{-day, -time.Hour, time.Hour, 10 * day} {
				claim := recordOf(t, fmt.Sprint(i))
				claim.At, claim.Key.At, claim.Wait = now.Add(off), now.Add(off), time.Minute
				b.own(claim)
				_, held, err := b.Records.Take(t.Context(), claim)
				require.NoError(t, err)
				require.WithinDuration(t, held.Now.Add(leaseLength), held.Record.LockedUntil, time.Minute)
			}
		}},
		{"a claim that is wrong is refused with its field", withRecords, func(t *testing.T, b bench) {
			for field, claim := range wrong(t) {
				_, held, err := b.Records.Take(t.Context(), claim)
				require.ErrorContains(t, err, field)
				require.Nil(t, held)
				_, err = b.Records.Reclaim(t.Context(), claim, 1)
				require.ErrorContains(t, err, field)
				_, err = b.Records.Renew(t.Context(), claim, 1)
				require.ErrorContains(t, err, field)
			}
			for _, length := range []time.Duration{0, -time.Second} {
				err := b.Records.Extend(t.Context(), b.own(recordOf(t, length.String())), length)
				require.ErrorContains(t, err, "is not positive")
			}
			_, err := b.Records.Find(t.Context(), dedup.ClaimID{}, "")
			require.ErrorContains(t, err, "ID")
		}},
	}
}

func flooding(t *testing.T, b bench) {
	now, err := b.Inbox.Now(t.Context())
	require.NoError(t, err)
	b.advance(now.Truncate(time.Minute).Add(time.Minute + time.Second).Sub(now)) // a minute begins

	claims := make([]store.RecordClaim, 5)
	for i := range claims {
		claims[i] = recordOf(t, fmt.Sprint(i))
		claims[i].NewKeys = 3
	}
	for _, claim := range claims[:3] {
		b.own(claim)
	}
	_, held, err := b.Records.Take(t.Context(), claims[3])
	require.ErrorIs(t, err, store.ErrFlooded)
	require.Nil(t, held)
	held, err = b.Records.Find(t.Context(), claims[3].ID, "")
	require.NoError(t, err)
	require.Nil(t, held)

	_, held, err = b.Records.Take(t.Context(), claims[0])
	require.NoError(t, err, "a duplicate is no new key")
	require.NotNil(t, held)
	elsewhere := claims[3]
	elsewhere.Key.Scope = "another tenant"
	elsewhere.Claim = claimFor(t, billing, elsewhere.Key)
	b.own(elsewhere)

	b.advance(time.Minute)
	b.own(claims[3])
	b.own(claims[4])
}
