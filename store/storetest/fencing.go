package storetest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// errWrite is what a handler's write fails with.
var errWrite = errors.New("write failed")

// kindOf returns the sentinel that err wraps, or err itself.
func kindOf(err error) error {
	for _, kind := range []error{
		dedup.ErrLeaseLost, dedup.ErrLeaseLive, provider.ErrWindowOver, provider.ErrParametersDiffer, store.ErrAborted, errWrite,
	} {
		if errors.Is(err, kind) {
			return kind
		}
	}
	return err
}

// charge is a call to a provider that recognises its repetition for a while.
var charge = provider.Call{Provider: "stripe", Step: "charge", Operation: "POST /charges", Key: "key-1", Window: 3 * leaseLength}

// losses are the ways in which an owner loses its record.
var losses = map[string]func(b bench, claim store.RecordClaim, lease store.RecordLease) error{
	"reclaimed": func(b bench, claim store.RecordClaim, _ store.RecordLease) error {
		b.advance(2 * leaseLength)
		b.reclaim(claim)
		return nil
	},
	"released": func(b bench, _ store.RecordClaim, lease store.RecordLease) error {
		return b.Records.ReleaseRecord(b.t.Context(), lease, store.Release{Repeatable: true})
	},
	"released without knowing": func(b bench, _ store.RecordClaim, lease store.RecordLease) error {
		return b.Records.ReleaseRecord(b.t.Context(), lease, store.Release{})
	},
	"completed": func(b bench, _ store.RecordClaim, lease store.RecordLease) error {
		return b.Records.SettleRecord(b.t.Context(), lease, store.Ending{}, nil)
	},
	"failed": func(b bench, _ store.RecordClaim, lease store.RecordLease) error {
		return b.Records.SettleRecord(b.t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil)
	},
	"renewed": func(b bench, claim store.RecordClaim, lease store.RecordLease) error {
		err := b.Records.SettleRecord(b.t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil)
		_, renewed := b.Records.Renew(b.t.Context(), claim, lease.LockVersion)
		return errors.Join(err, renewed)
	},
}

// lossesToPeople are the ways to lose a record to a resolution.
var lossesToPeople = map[string]func(b bench, claim store.RecordClaim, lease store.RecordLease) error{
	"resolved": func(b bench, claim store.RecordClaim, lease store.RecordLease) error {
		b.advance(2 * leaseLength)
		return b.Resolver.Resolve(b.t.Context(), resolution(claim, lease.LockVersion, store.ResolveCompleted), nil)
	},
	"reopened": func(b bench, claim store.RecordClaim, lease store.RecordLease) error {
		b.advance(2 * leaseLength)
		return b.Resolver.Resolve(b.t.Context(), resolution(claim, lease.LockVersion, store.ResolveReopened), nil)
	},
}

// lost are the facts about owners that have lost their record.
func lost(losses map[string]func(b bench, claim store.RecordClaim, lease store.RecordLease) error, needs roles) (facts []fact) {
	for loss, lose := range losses {
		facts = append(facts, fact{"who owned a record that was " + loss + " writes nothing to it", needs, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			require.NoError(t, lose(b, claim, lease))
			before := b.find(claim)
			b.writesNothing(lease)
			after := b.find(claim)
			after.Now = before.Now
			require.Equal(t, before, after)
			b.leftNothing()
			if b.Calls != nil {
				require.Empty(t, b.called(claim))
			}
		}})
	}
	return facts
}

func fencing() []fact {
	return append(lost(losses, withRecords),
		fact{"where there is no record nothing is written", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.writesNothing(store.RecordLease{ClaimID: claim.ID, Consumer: billing, LockVersion: 1, Generation: 1})
			_, err := b.Records.Reclaim(t.Context(), claim, 1)
			require.ErrorIs(t, err, dedup.ErrLeaseLost)
			_, err = b.Records.Renew(t.Context(), claim, 1)
			require.ErrorIs(t, err, dedup.ErrLeaseLost)
			held, err := b.Records.Find(t.Context(), claim.ID, "")
			require.NoError(t, err)
			require.Nil(t, held)
		}},
		fact{"a record is taken over only as it was seen", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			b.advance(2 * leaseLength)
			lease := b.reclaim(claim)
			b.advance(2 * leaseLength)
			for _, seen := range []int64{0, lease.LockVersion - 1, lease.LockVersion + 1} {
				_, err := b.Records.Reclaim(t.Context(), claim, seen)
				require.ErrorIs(t, err, dedup.ErrLeaseLost)
			}
			_, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
			require.ErrorIs(t, err, dedup.ErrLeaseLost, "it has not ended")
		}},
	)
}

// writesNothing tries every write of an owner with a lease that is lost.
func (b bench) writesNothing(lease store.RecordLease) {
	b.t.Helper()
	ctx := b.t.Context()
	require.ErrorIs(b.t, b.Records.Extend(ctx, lease, leaseLength), dedup.ErrLeaseLost)
	require.ErrorIs(b.t, b.Records.ReleaseRecord(ctx, lease, store.Release{Counted: true, Reason: "late"}), dedup.ErrLeaseLost)
	letter := letterOf(store.Claim{ID: lease.ClaimID, Consumer: billing})
	letter.Class = dedup.ClassPermanent
	late := store.Answer{Code: 500, Body: []byte("late")}
	for _, ending := range []store.Ending{{Answer: late}, {Class: dedup.ClassPermanent, Answer: late, Letter: &letter}} {
		require.ErrorIs(b.t, b.Records.SettleRecord(ctx, lease, ending, nil), dedup.ErrLeaseLost)
		err := b.Records.SettleRecord(ctx, lease, ending, func(context.Context) error {
			b.t.Error("write was called")
			return nil
		})
		require.ErrorIs(b.t, err, dedup.ErrLeaseLost)
	}
	if b.Calls != nil {
		_, err := b.Calls.OpenCall(ctx, lease, charge)
		require.ErrorIs(b.t, err, dedup.ErrLeaseLost)
	}
}

// leftNothing expects no business write and no dead letter, as far as the backend can show them.
func (b bench) leftNothing() {
	b.t.Helper()
	if b.Read != nil {
		b.written()
	}
	if b.Letters != nil {
		require.Empty(b.t, b.letters())
	}
}

// wrong returns invalid claims, keyed by the field that their error names.
func wrong(t *testing.T) map[string]store.RecordClaim {
	bad := make(map[string]store.RecordClaim)
	for field, spoil := range map[string]func(*store.RecordClaim){
		"ID":        func(claim *store.RecordClaim) { claim.ID = dedup.ClaimID{} },
		"Name":      func(claim *store.RecordClaim) { claim.Consumer.Name = "" },
		"Retention": func(claim *store.RecordClaim) { claim.Consumer.Retention = 0 },
		"Key":       func(claim *store.RecordClaim) { claim.Key.Scope = "" },
		"Key: is":   func(claim *store.RecordClaim) { claim.Key.ID = strings.Repeat("x", dedup.MaxIDBytes+1) },
		"Lease":     func(claim *store.RecordClaim) { claim.Lease = 0 },
		"Lease: -":  func(claim *store.RecordClaim) { claim.Lease = -time.Second },
		"NewKeys":   func(claim *store.RecordClaim) { claim.NewKeys = -1 },
	} {
		claim := recordOf(t, "1")
		spoil(&claim)
		bad[field] = claim
	}
	return bad
}
