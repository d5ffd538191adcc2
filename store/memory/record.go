package memory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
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
	now, turn := s.clock.now(), s.turnOf(claim.Claim)
	if found := s.records[claim.ID]; found != nil {
		if found.ownedBy(claim.Holder) {
			next := *found
			next.LockedUntil = now.Add(claim.Lease)
			s.records[claim.ID] = &next
			return next.lease(claim, now), nil, nil
		}
		held = found.held(now)
		held.Turn = turn
		return lease, held, nil
	}
	if turn != (store.Turn{}) {
		return lease, &store.HeldRecord{Turn: turn}, nil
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

// held returns the record as other callers see it at now.
func (r *record) held(now time.Time) *store.HeldRecord {
	answer := copyAnswer(r.answer)
	if !r.answerEnd.IsZero() && !r.answerEnd.After(now) && answer.Omitted == "" {
		answer = store.Answer{Code: answer.Code, Omitted: store.OmittedAge}
	}
	return &store.HeldRecord{
		Held:  store.Held{Record: r.Record, Now: now},
		Scope: r.key.Scope, Attempts: r.attempts, Reason: r.reason, Answer: answer,
		Holder: r.holder, Silent: r.Status == dedup.Processing && !r.ended,
	}
}

// copyAnswer returns a deep copy without the omitted parts.
func copyAnswer(answer store.Answer) store.Answer {
	answer.Digest = bytes.Clone(answer.Digest)
	if answer.Omitted != "" {
		answer.Header, answer.Body, answer.Sealed = nil, nil, false
		return answer
	}
	answer.Body = bytes.Clone(answer.Body)
	answer.Header = maps.Clone(answer.Header)
	for name, values := range answer.Header {
		answer.Header[name] = slices.Clone(values)
	}
	return answer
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
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list scopes: limit: %d is not from 1 to 1000", limit)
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
	err := s.changeWith(ctx, lease.ClaimID, lease.Generation, write, func(r *record, now time.Time) (err error) {
		if ending.Class == "" {
			r.Record, err = r.Complete(lease.LockVersion, now, lease.Consumer.Retention)
		} else {
			r.Record, err = r.Fail(lease.LockVersion, ending.Class, now, lease.Consumer.Retention)
		}
		r.reason, r.answer, r.answerEnd = cut(ending.Reason), copyAnswer(ending.Answer), time.Time{}
		if ending.AnswerKept > 0 {
			r.answerEnd = now.Add(ending.AnswerKept)
		}
		return err
	}, func() {
		if ending.Class == "" || ending.Class == dedup.ClassIndeterminate {
			raise(s.flow.versions, ending.Entity, ending.Version)
		}
		if ending.Letter != nil {
			s.keep(*ending.Letter)
		}
		if ending.Who != "" {
			s.note(s.clock.now(), lease.ClaimID, ending.Verb(), ending.Who, ending.Why)
		}
	})
	if errors.Is(err, dedup.ErrLeaseLost) {
		return fmt.Errorf("settle: %w", err)
	}
	return err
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
