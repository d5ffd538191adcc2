package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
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

// recordModel is the leased path in a few lines, to compare with: the pure transitions of
// package dedup on a clock that only steps.
type recordModel struct {
	now     time.Time
	records map[dedup.ClaimID]modelRecord
	calls   map[modelCall]provider.Entry
	written []string
}

type modelRecord struct {
	dedup.Record
	attempts int
	ended    bool // the owner has said how its run ended
}

// modelCall is charge in one generation.
type modelCall struct {
	claim      dedup.ClaimID
	generation int
}

func newRecordModel() *recordModel {
	return &recordModel{
		now:     time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		records: make(map[dedup.ClaimID]modelRecord), calls: make(map[modelCall]provider.Entry),
	}
}

// change applies a transition to a record.
func (m *recordModel) change(id dedup.ClaimID, run func(r modelRecord) (modelRecord, error)) error {
	found, known := m.records[id]
	if !known {
		return dedup.ErrLeaseLost
	}
	next, err := run(found)
	if err == nil {
		m.records[id] = next
	}
	return err
}

func (m *recordModel) take(id dedup.ClaimID, lease time.Duration) (taken bool) {
	if _, held := m.records[id]; held {
		return false
	}
	begun, err := dedup.Begin(dedup.Fingerprint{}, m.now, lease)
	m.records[id] = modelRecord{Record: begun}
	return err == nil
}

func (m *recordModel) reclaim(id dedup.ClaimID, seen int64, lease time.Duration) error {
	return m.change(id, func(r modelRecord) (_ modelRecord, err error) {
		if !r.ended {
			r.attempts++
		}
		r.ended = false
		r.Record, err = r.Reclaim(seen, m.now, lease)
		return r, err
	})
}

func (m *recordModel) renew(id dedup.ClaimID, seen int64, lease time.Duration) error {
	return m.change(id, func(r modelRecord) (modelRecord, error) {
		next, err := r.Renew(dedup.Fingerprint{}, m.now, lease)
		if err != nil || r.LockVersion != seen {
			return r, dedup.ErrLeaseLost
		}
		return modelRecord{Record: next}, nil
	})
}

func (m *recordModel) extend(lease store.RecordLease, length time.Duration) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.Record, err = r.Extend(lease.LockVersion, m.now, length)
		return r, err
	})
}

func (m *recordModel) release(lease store.RecordLease, ended store.Release) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.ended = true
		if ended.Counted {
			r.attempts++
		}
		r.Record, err = r.Release(lease.LockVersion, m.now, ended.Repeatable)
		return r, err
	})
}

// settle ends a record, with a write that may fail.
func (m *recordModel) settle(lease store.RecordLease, class dedup.Class, value string, failure error) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		if class == "" {
			r.Record, err = r.Complete(lease.LockVersion, m.now, lease.Consumer.Retention)
		} else {
			r.Record, err = r.Fail(lease.LockVersion, class, m.now, lease.Consumer.Retention)
		}
		if err == nil && failure == nil {
			m.written = append(m.written, value)
			return r, nil
		}
		if err == nil {
			err = failure
		}
		return r, err
	})
}

func (m *recordModel) resolve(asked store.Resolution) error {
	return m.change(asked.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.ended = true
		switch asked.Verb {
		case store.ResolveCompleted:
			r.Record, err = r.Resolve(asked.Seen, "", m.now, asked.Retention)
		case store.ResolveFailed:
			r.Record, err = r.Resolve(asked.Seen, dedup.ClassPermanent, m.now, asked.Retention)
		case store.ResolveReopened:
			if r.Record, err = r.Reopen(asked.Seen, m.now); err == nil {
				name := modelCall{asked.ClaimID, r.Generation}
				m.calls[name], r.attempts = m.calls[name].Dismiss(), 0
			}
		}
		return r, err
	})
}

// open models OpenCall for charge.
func (m *recordModel) open(lease store.RecordLease) error {
	held, name := m.records[lease.ClaimID], modelCall{lease.ClaimID, lease.Generation}
	if held.Status != dedup.Processing || held.LockVersion != lease.LockVersion || !held.LockedUntil.After(m.now) {
		return dedup.ErrLeaseLost
	}
	made, err := m.calls[name].Open(charge, m.now)
	if err == nil {
		m.calls[name] = made
	}
	return err
}

// close notes that a call did nothing.
func (m *recordModel) close(lease store.RecordLease) {
	name := modelCall{lease.ClaimID, lease.Generation}
	held, made := m.records[lease.ClaimID], m.calls[name]
	if made.Key != "" && held.Status == dedup.Processing && held.LockVersion == lease.LockVersion {
		m.calls[name] = made.Close(provider.Rejected)
	}
}

// generations bounds the generations of an intent that keeps failing.
const generations = 3

// team are workers that handle the same few records. They die, and wake up late; their leases
// run out at any time.
type team struct {
	bench
	clock sync.Mutex // Advance is not called twice at once
}

// worker is one of them, with the leases that it has let go of.
type worker struct {
	*team
	random *rand.Rand
	lost   []store.RecordLease
}

// manyOwners lets a team work until every record has ended, and then counts effects.
func manyOwners(t *testing.T, b bench, seed uint64) {
	claims := make([]store.RecordClaim, 8)
	for i := range claims {
		claims[i] = recordOf(t, fmt.Sprint(i))
		claims[i].Consumer.Retention = 100 * 365 * day // none expires, however often the clock is moved
	}
	all := &team{bench: b}
	ctx := context.WithoutCancel(t.Context())
	var working sync.WaitGroup
	for number := range 12 {
		working.Go(func() {
			w := &worker{team: all, random: rand.New(rand.NewPCG(seed, uint64(number)))}
			for _, i := range w.random.Perm(len(claims)) {
				if err := w.handle(ctx, claims[i]); err != nil {
					t.Errorf("%v", err)
					return
				}
			}
			for _, lease := range w.lost {
				if err := w.settle(ctx, lease, nil); !errors.Is(err, dedup.ErrLeaseLost) {
					t.Errorf("settle a record that has ended: %v", err)
				}
			}
		})
	}
	working.Wait()
	var wanted []string
	for _, claim := range claims {
		record := b.find(claim).Record
		if record.Status == dedup.Completed {
			wanted = append(wanted, effectOf(claim.ID, record.Generation))
			continue
		}
		require.Equal(t, dedup.ClassPermanent, record.Failure)
		require.Equal(t, generations, record.Generation)
	}
	b.written(wanted...)
	require.Empty(t, b.unresolved(0))
}

func effectOf(id dedup.ClaimID, generation int) string { return fmt.Sprint(id, " ", generation) }

// handle delivers a claim until its record has ended.
func (w *worker) handle(ctx context.Context, claim store.RecordClaim) error {
	for {
		lease, held, err := w.Records.Take(ctx, claim)
		if err != nil {
			return fmt.Errorf("take: %w", err)
		}
		if held != nil {
			switch dedup.Decide(held.Record, claim.Fingerprint, held.Now) {
			case dedup.Replay:
				return nil
			case dedup.FailedBefore:
				if held.Record.Generation == generations {
					return nil
				}
				lease, err = w.Records.Renew(ctx, claim, held.Record.LockVersion)
			case dedup.Retry, dedup.Recover:
				lease, err = w.Records.Reclaim(ctx, claim, held.Record.LockVersion)
			default:
				if err := w.wait(ctx); err != nil {
					return err
				}
				continue
			}
		}
		if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, dedup.ErrLeaseLive) {
			continue // another was faster
		}
		if err == nil {
			err = w.run(ctx, lease)
		}
		if err != nil {
			return err
		}
	}
}

// wait lets all leases run out, now and then.
func (w *worker) wait(ctx context.Context) error {
	if w.random.IntN(10) > 0 {
		return nil
	}
	w.clock.Lock()
	defer w.clock.Unlock()
	return w.Advance(ctx, leaseLength+1)
}

// run is one run of a handler, which may have lost its lease meanwhile.
func (w *worker) run(ctx context.Context, lease store.RecordLease) (err error) {
	switch w.random.IntN(6) {
	case 0: // it dies
		w.lost = append(w.lost, lease)
	case 1: // one that died before wakes up, and writes first
		if len(w.lost) > 0 {
			err = w.settle(ctx, w.lost[w.random.IntN(len(w.lost))], nil)
		}
		w.lost = append(w.lost, lease)
	case 2:
		err = w.Records.ReleaseRecord(ctx, lease, store.Release{Repeatable: true, Counted: true})
	case 3:
		err = w.Records.SettleRecord(ctx, lease, store.Ending{Class: dedup.ClassPermanent}, nil)
	case 4:
		err = w.settle(ctx, lease, errWrite)
		w.lost = append(w.lost, lease)
	default:
		err = w.settle(ctx, lease, nil)
	}
	if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, errWrite) {
		return nil
	}
	return err
}

// settle completes a record with its effect, unless failure comes after that.
func (w *worker) settle(ctx context.Context, lease store.RecordLease, failure error) error {
	return w.Records.SettleRecord(ctx, lease, store.Ending{}, func(ctx context.Context) error {
		if err := w.Write(ctx, effectOf(lease.ClaimID, lease.Generation)); err != nil {
			return err
		}
		return failure
	})
}
