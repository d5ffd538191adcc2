package memory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// record is an intent of the leased path. A stored one is replaced, never modified.
type record = rules.Record

// Take records a claim as PROCESSING; see [store.Records].
func (s *Store) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	if err := errors.Join(s.checkRecord(claim), ctx.Err()); err != nil {
		return lease, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, turn := s.clock.now(), s.turnOf(claim.Claim)
	if found := s.records[claim.ID]; found != nil {
		if next := *found; next.TakeAgain(claim, now) {
			s.records[claim.ID] = &next
			return next.Lease(claim, now), nil, nil
		}
		held = found.Held(now)
		held.Turn = turn
		return lease, held, nil
	}
	if s.settling[claim.ID] != nil {
		return lease, rules.InFlight(), nil
	}
	if turn != (store.Turn{}) {
		return lease, &store.HeldRecord{Turn: turn}, nil
	}
	taken, err := rules.NewRecord(claim, now)
	if err != nil {
		return lease, nil, err
	}
	if !s.mayTake(scopeName{claim.Consumer.Name, claim.Consumer.Shadow, taken.Key.Scope}, claim.NewKeys, now) {
		return lease, nil, store.ErrFlooded
	}
	s.records[claim.ID] = &taken
	return taken.Lease(claim, now), nil, nil
}

// Reclaim takes over a lease that has run out; see [store.Records].
func (s *Store) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) error { return r.TakeOver(claim, seen, now) })
}

// Renew opens the next generation; see [store.Records].
func (s *Store) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) error { return r.NextGeneration(claim, seen, now) })
}

func (s *Store) retake(ctx context.Context, claim store.RecordClaim, run func(*record, time.Time) error) (lease store.RecordLease, err error) {
	if err := s.checkRecord(claim); err != nil {
		return lease, err
	}
	err = s.change(ctx, claim.ID, func(r *record, now time.Time) error {
		if err := run(r, now); err != nil {
			return err
		}
		lease = r.Lease(claim, now)
		return nil
	})
	return lease, err
}

// Extend moves the end of the lease; see [store.Records].
func (s *Store) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return s.change(ctx, lease.ClaimID, func(r *record, now time.Time) error { return r.Prolong(lease, length, now) })
}

// ReleaseRecord gives the lease up; see [store.Records].
func (s *Store) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return s.change(ctx, lease.ClaimID, func(r *record, now time.Time) error { return r.EndRun(lease, ended, now) })
}

// Find returns the record of a claim; see [store.Records].
func (s *Store) Find(_ context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	if id.IsZero() {
		return nil, errors.New("find record: ID: missing")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil || scope != "" && scope != found.Key.Scope {
		return nil, nil
	}
	return found.Held(s.clock.now()), nil
}

// change replaces the record with the copy that run modifies, unless run fails.
func (s *Store) change(ctx context.Context, id dedup.ClaimID, run func(r *record, now time.Time) error) error {
	if err := s.lockRecord(ctx, id); err != nil {
		return err
	}
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil {
		return dedup.ErrLeaseLost
	}
	next := *found
	if err := run(&next, s.clock.now()); err != nil {
		return err
	}
	s.records[id] = &next
	return nil
}

func (s *Store) checkRecord(claim store.RecordClaim) error {
	if err := rules.CheckRecordClaim(claim); err != nil {
		return err
	}
	s.watched.meet(claim.Consumer, s.clock.now())
	return nil
}

// flood counts the new keys of a scope in the latest minute that had any.
type flood struct {
	minute time.Time
	keys   int
}

type scopeName struct {
	consumer string
	shadow   bool
	scope    string
}

// mayTake counts a new key, unless its scope is flooded.
func (s *Store) mayTake(scope scopeName, newKeys int, now time.Time) bool {
	if newKeys == 0 {
		return true
	}
	count := s.floods[scope]
	if minute := now.Truncate(time.Minute); !count.minute.Equal(minute) {
		count = flood{minute: minute}
	}
	if count.keys >= newKeys {
		return false
	}
	count.keys++
	s.floods[scope] = count
	return true
}

// BusiestScopes returns the scopes with the most new keys; see [store.Watched].
func (s *Store) BusiestScopes(_ context.Context, limit int) ([]store.BusyScope, error) {
	if err := rules.CheckLimit("list scopes", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var busy []store.BusyScope
	for scope, count := range s.floods {
		if !scope.shadow && count.minute.After(s.clock.now().Add(-time.Hour)) {
			busy = append(busy, store.BusyScope{Consumer: scope.consumer, Scope: scope.scope, Keys: count.keys})
		}
	}
	slices.SortFunc(busy, func(a, b store.BusyScope) int {
		return cmp.Or(cmp.Compare(b.Keys, a.Keys), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Scope, b.Scope))
	})
	return busy[:min(limit, len(busy))], nil
}

// SettleRecord makes a record terminal, together with what write does; see [store.Records].
func (s *Store) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if err := ending.Validate(lease.Consumer); err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	settle := func(r *record, now time.Time) error { return r.Settle(lease, ending, now) }
	applied, unlock, err := s.lockVersion(ctx, ending)
	if err != nil {
		return err
	}
	defer unlock()
	return s.changeWith(ctx, lease.ClaimID, lease.Generation, rules.UnlessStale(ending, &applied, write), settle, func() {
		if rules.Raises(ending) {
			s.flow.apply(lease.Consumer, ending.Entity, ending.Version)
		}
		if ending.Letter != nil {
			s.keep(*ending.Letter)
		}
		if ending.Who != "" {
			s.noteResolution(lease.ClaimID, ending.Verb(), ending.Who, ending.Why)
		}
	})
}

// changeWith changes a record in one transaction with what write does. committed runs inside
// it, at the end.
func (s *Store) changeWith(ctx context.Context, id dedup.ClaimID, generation int, write func(ctx context.Context) error, change func(r *record, now time.Time) error, committed func()) error {
	next, err := s.beginSettling(ctx, id, change)
	if err != nil {
		return err
	}
	defer s.endSettling(id) // also when write panics

	tx := s.newTx(dedup.GenerationID(id, generation))
	defer tx.rollback()
	if write != nil {
		if err := write(context.WithValue(ctx, txKey{}, tx)); err != nil {
			return err
		}
	}
	return tx.commit(func() {
		s.records[id] = next
		committed()
	})
}

// beginSettling returns the changed record and blocks other changes until endSettling, like a row lock.
func (s *Store) beginSettling(ctx context.Context, id dedup.ClaimID, change func(r *record, now time.Time) error) (*record, error) {
	if err := s.lockRecord(ctx, id); err != nil {
		return nil, err
	}
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil {
		return nil, dedup.ErrLeaseLost
	}
	next := *found
	if err := change(&next, s.clock.now()); err != nil {
		return nil, err
	}
	s.settling[id] = make(chan struct{})
	return &next, nil
}

func (s *Store) endSettling(id dedup.ClaimID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.settling[id])
	delete(s.settling, id)
}

// lockRecord waits until the record is not being settled, and locks the store.
func (s *Store) lockRecord(ctx context.Context, id dedup.ClaimID) error {
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.mu.Lock()
		settling := s.settling[id]
		if settling == nil {
			return nil
		}
		s.mu.Unlock()
		select {
		case <-settling:
		case <-ctx.Done():
		}
	}
}
