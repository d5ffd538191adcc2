package storetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// RecordHistories is [Histories] for the leased path. It advances the store's clock at random, starting an hour
// behind, equal to, and an hour ahead of the process's clock. The offset must not affect the results.
func RecordHistories(t *testing.T, open func(t *testing.T) Backend) {
	runAlone(t, open, recordHistories())
}

func recordHistories() (facts []fact) {
	for name, skew := range map[string]time.Duration{"agrees": 0, "is an hour ahead": -time.Hour, "is an hour behind": time.Hour} {
		facts = append(facts, fact{"one after another agrees with the model when the process's clock " + name, withWrites | withRecords | withCalls | withResolver, func(t *testing.T, b bench) {
			h := newRecordHistory(t, b.Backend, seedOf(t))
			h.advance(skew)
			for range 600 {
				h.step()
			}
			h.written(h.model.written...)
		}})
	}
	return append(facts, fact{"many at once have one effect each", withWrites | withRecords | withResolver, func(t *testing.T, b bench) { manyOwners(t, b, seedOf(t)) }})
}

// recordHistory is one random run. Durations end on the half hour and the clock steps by whole hours, so the test's
// own running time does not matter.
type recordHistory struct {
	bench
	model  *recordModel
	random *rand.Rand
	claims []store.RecordClaim
	leases map[dedup.ClaimID][]store.RecordLease // all that there ever were
	writes int
}

func newRecordHistory(t *testing.T, backend Backend, seed uint64) *recordHistory {
	t.Helper()
	h := &recordHistory{
		bench: bench{Backend: backend, t: t}, model: newRecordModel(),
		random: rand.New(rand.NewPCG(seed, 2)), leases: make(map[dedup.ClaimID][]store.RecordLease),
	}
	for i := range 4 {
		h.claims = append(h.claims, recordOf(t, fmt.Sprint(i)))
	}
	return h
}

// length is a random length of a lease.
func (h *recordHistory) length() time.Duration {
	return time.Duration(h.random.IntN(4))*time.Hour + 30*time.Minute
}

// step runs one random operation on the backend and the model, and compares the results.
func (h *recordHistory) step() {
	h.t.Helper()
	if h.random.IntN(5) == 0 {
		by := time.Duration(1+h.random.IntN(2)) * time.Hour
		h.advance(by)
		h.model.now = h.model.now.Add(by)
		return
	}
	claim := h.claims[h.random.IntN(len(h.claims))]
	claim.Lease = h.length()
	leases := h.leases[claim.ID]
	switch action := h.random.IntN(8); {
	case len(leases) == 0 || action < 3:
		h.deliver(claim)
	case action < 7:
		h.use(leases[len(leases)-1])
	default: // a former owner resumes
		h.use(leases[h.random.IntN(len(leases))])
	}
	h.compare(claim.ID)
}

// Operations that need no lease.
const (
	taking = iota
	reclaiming
	renewal
	resolved
	approaches
)

// fitting picks an operation that suits the record, or occasionally any operation.
func (h *recordHistory) fitting(record modelRecord) int {
	unresolved := record.Unresolved(h.model.now, 0)
	switch {
	case h.random.IntN(4) == 0:
		return h.random.IntN(approaches)
	case record.Status == "":
		return taking
	case unresolved && (record.Status.Terminal() || h.random.IntN(2) == 0):
		return resolved
	case record.Status.Terminal():
		return renewal
	}
	return reclaiming
}

// deliver runs an operation that needs no lease.
func (h *recordHistory) deliver(claim store.RecordClaim) {
	h.t.Helper()
	ctx := h.t.Context()
	seen := h.model.records[claim.ID].LockVersion
	if h.random.IntN(5) == 0 {
		seen--
	}
	var lease store.RecordLease
	var wanted, err error
	switch h.fitting(h.model.records[claim.ID]) {
	case taking:
		taken := h.model.take(claim.ID, claim.Lease)
		var held *store.HeldRecord
		lease, held, err = h.Records.Take(ctx, claim)
		require.Equal(h.t, taken, held == nil)
		if !taken {
			require.NoError(h.t, err)
			return
		}
	case reclaiming:
		wanted = h.model.reclaim(claim.ID, seen, claim.Lease)
		lease, err = h.Records.Reclaim(ctx, claim, seen)
	case renewal:
		wanted = h.model.renew(claim.ID, seen, claim.Lease)
		lease, err = h.Records.Renew(ctx, claim, seen)
	case resolved:
		verbs := []store.Verb{store.ResolveCompleted, store.ResolveFailed, store.ResolveReopened, store.ResolveReopened}
		asked := resolution(claim, seen, verbs[h.random.IntN(len(verbs))])
		wanted = h.model.resolve(asked)
		h.agree(wanted, h.Resolver.Resolve(ctx, asked, nil))
		return
	}
	h.agree(wanted, err)
	if err != nil {
		return
	}
	record := h.model.records[claim.ID]
	require.Equal(h.t, []int64{record.LockVersion, int64(record.Generation), int64(record.attempts)},
		[]int64{lease.LockVersion, int64(lease.Generation), int64(lease.Attempts)})
	h.leases[claim.ID] = append(h.leases[claim.ID], lease)
}

// use does what an owner does, with a lease that it may have lost.
func (h *recordHistory) use(lease store.RecordLease) {
	h.t.Helper()
	ctx := h.t.Context()
	switch h.random.IntN(12) {
	case 0, 1, 2:
		length := h.length()
		h.agree(h.model.extend(lease, length), h.Records.Extend(ctx, lease, length))
	case 3:
		ended := store.Release{Repeatable: h.random.IntN(2) == 0, Counted: h.random.IntN(2) == 0}
		h.agree(h.model.release(lease, ended), h.Records.ReleaseRecord(ctx, lease, ended))
	case 4, 5:
		classes := []dedup.Class{"", dedup.ClassPermanent, dedup.ClassIndeterminate}
		class := classes[h.random.IntN(len(classes))]
		var failure error
		if h.random.IntN(4) == 0 {
			failure = errWrite
		}
		h.writes++
		value := fmt.Sprint("write ", h.writes)
		wanted := h.model.settle(lease, class, value, failure)
		h.agree(wanted, h.Records.SettleRecord(ctx, lease, store.Ending{Class: class}, func(ctx context.Context) error {
			require.NoError(h.t, h.Write(ctx, value))
			return failure
		}))
	case 6:
		h.model.close(lease)
		h.close(lease, provider.Rejected)
	default:
		wanted := h.model.open(lease)
		_, err := h.Calls.OpenCall(ctx, lease, charge)
		h.agree(wanted, err)
	}
}

func (h *recordHistory) agree(wanted, got error) {
	h.t.Helper()
	require.Equal(h.t, kindOf(wanted), kindOf(got))
}

// compare looks at a record, and at what is unresolved.
func (h *recordHistory) compare(id dedup.ClaimID) {
	h.t.Helper()
	held, err := h.Records.Find(h.t.Context(), id, "")
	require.NoError(h.t, err)
	wanted, known := h.model.records[id]
	require.Equal(h.t, known, held != nil)
	if !known {
		return
	}
	require.Equal(h.t, wanted.attempts, held.Attempts)
	got := held.Record
	for _, at := range []struct{ wanted, got *time.Time }{
		{&wanted.LockedUntil, &got.LockedUntil}, {&wanted.CompletedAt, &got.CompletedAt}, {&wanted.ExpiresAt, &got.ExpiresAt},
	} {
		require.Equal(h.t, at.wanted.IsZero(), at.got.IsZero())
		if !at.wanted.IsZero() {
			require.InDelta(h.t, at.wanted.Sub(h.model.now), at.got.Sub(held.Now), float64(15*time.Minute))
		}
		*at.got = *at.wanted
	}
	require.Equal(h.t, wanted.Record, got)

	const grace = time.Hour + 15*time.Minute
	listed := claimsOf(h.unresolved(grace))
	for _, claim := range h.claims {
		require.Equal(h.t, h.model.records[claim.ID].Unresolved(h.model.now, grace), slices.Contains(listed, claim.ID))
	}
}
