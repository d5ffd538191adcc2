package memory

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// record is an intent of the leased path. It follows the transitions of [dedup.Record]. A stored record is replaced,
// never modified.
type record struct {
	dedup.Record
	id        dedup.ClaimID
	consumer  store.Consumer
	key       dedup.Key // as it is kept
	holder    [16]byte  // the owner, if it identified itself
	createdAt time.Time
	beganAt   time.Time     // this generation
	saga      dedup.ClaimID // on whose behalf it was taken
	attempts  int
	ended     bool // the owner has said how its run ended
	reason    string
	answer    store.Answer
	answerEnd time.Time // zero: as long as the record
}

// Take records a claim as PROCESSING; see [store.Records].
func (s *Store) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	if err := errors.Join(s.checkRecord(claim), ctx.Err()); err != nil {
		return lease, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	if found := s.records[claim.ID]; found != nil {
		if found.ownedBy(claim.Holder) {
			next := *found
			next.LockedUntil = now.Add(claim.Lease)
			s.records[claim.ID] = &next
			return next.lease(claim, now), nil, nil
		}
		return lease, found.held(now), nil
	}
	scope, key := claim.KeptKey()
	if !s.mayTake(scopeName{claim.Consumer.Name, claim.Consumer.Shadow, scope}, claim.NewKeys, now) {
		return lease, nil, store.ErrFlooded
	}
	begun, err := dedup.Begin(claim.Fingerprint, now, claim.Lease)
	if err != nil {
		return lease, nil, err
	}
	taken := &record{
		Record: begun, id: claim.ID, consumer: claim.Consumer,
		key: dedup.Key{Scope: scope, ID: key}, holder: claim.Holder, saga: claim.Saga, createdAt: now, beganAt: now,
	}
	s.records[claim.ID] = taken
	return taken.lease(claim, now), nil, nil
}

// Reclaim takes over a lease that has run out; see [store.Records].
func (s *Store) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) (err error) {
		if !r.ended {
			r.attempts++
		}
		r.Record, err = r.Reclaim(seen, now, claim.Lease)
		return err
	})
}

// Renew opens the next generation; see [store.Records].
func (s *Store) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) error {
		next, err := r.Renew(claim.Fingerprint, now, claim.Lease)
		if err != nil || r.LockVersion != seen {
			return dedup.ErrLeaseLost
		}
		*r = record{Record: next, id: r.id, consumer: r.consumer, key: r.key, saga: r.saga, createdAt: r.createdAt, beganAt: now}
		return nil
	})
}

func (s *Store) retake(ctx context.Context, claim store.RecordClaim, run func(*record, time.Time) error) (lease store.RecordLease, err error) {
	if err := s.checkRecord(claim); err != nil {
		return lease, err
	}
	err = s.change(ctx, claim.ID, func(r *record, now time.Time) error {
		if err := run(r, now); err != nil {
			return err
		}
		r.ended, r.holder = false, claim.Holder
		lease = r.lease(claim, now)
		return nil
	})
	return lease, err
}

// Extend moves the end of the lease; see [store.Records].
func (s *Store) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return s.change(ctx, lease.ClaimID, func(r *record, now time.Time) (err error) {
		r.Record, err = r.Extend(lease.LockVersion, now, length)
		return err
	})
}

// ReleaseRecord gives the lease up; see [store.Records].
func (s *Store) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return s.change(ctx, lease.ClaimID, func(r *record, now time.Time) (err error) {
		r.Record, err = r.Release(lease.LockVersion, now, ended.Repeatable)
		r.ended, r.reason = true, cut(ended.Reason)
		if ended.Counted {
			r.attempts++
		}
		return err
	})
}

// ownedBy reports whether this holder owns the record, and has not ended its run.
func (r *record) ownedBy(holder [16]byte) bool {
	return holder != [16]byte{} && r.holder == holder && r.Status == dedup.Processing && !r.ended
}

// Find returns the record of a claim; see [store.Records].
func (s *Store) Find(_ context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	if id.IsZero() {
		return nil, errors.New("find record: ID: missing")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil || scope != "" && scope != found.key.Scope {
		return nil, nil
	}
	return found.held(s.clock.now()), nil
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

func (r *record) lease(claim store.RecordClaim, now time.Time) store.RecordLease {
	return store.RecordLease{
		ClaimID: r.id, Consumer: claim.Consumer, LockVersion: r.LockVersion, Generation: r.Generation,
		Attempts: r.attempts, Age: now.Sub(r.beganAt), IdleTimeout: claim.IdleTimeout,
	}
}

func (s *Store) checkRecord(claim store.RecordClaim) error {
	claim.At, claim.Wait = time.Time{}, 0 // ignored on the leased path
	if err := s.check(claim.Claim); err != nil {
		return err
	}
	if err := claim.Validate(); err != nil {
		return fmt.Errorf("claim: %w", err)
	}
	return nil
}
