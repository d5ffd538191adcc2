package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// saga is a saga instance. A stored instance is replaced, never modified.
type saga struct {
	rules.Saga
	log []store.SagaEntry
}

// OpenSaga stores a new instance; see [store.Sagas].
func (s *Store) OpenSaga(ctx context.Context, opening store.SagaOpening) (found *store.Saga, err error) {
	if err := opening.Validate(); err != nil {
		return nil, fmt.Errorf("open saga: %w", err)
	}
	s.watched.meet(opening.Saga, s.clock.now())
	err = s.inTx(ctx, func(ctx context.Context, tx *Tx) error {
		if found = s.seenSaga(opening.ID, tx); found != nil {
			return nil // a change in progress does not block readers
		}
		lock, err := s.lockSaga(ctx, opening.ID, tx)
		if err != nil {
			return err
		}
		defer s.mu.Unlock()
		if lock.next != nil { // another was faster
			found = lock.next.copy()
			return nil
		}
		lock.next = &saga{Saga: rules.NewSaga(opening, s.clock.now())}
		return nil
	})
	return found, err
}

// copy returns a deep copy for callers.
func (i *saga) copy() *store.Saga {
	return new(i.Copy())
}

// FindSaga returns an instance; see [store.Sagas].
func (s *Store) FindSaga(_ context.Context, id dedup.ClaimID) (store.Saga, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.sagas[id]; found != nil {
		return *found.copy(), nil
	}
	return store.Saga{}, fmt.Errorf("find saga: %w", store.ErrNoSaga)
}

// ListSagas returns instances, in the order of their set; see [store.Sagas].
func (s *Store) ListSagas(_ context.Context, name string, which store.SagaSet, skip, limit int) ([]store.Saga, error) {
	if err := rules.CheckSagaList(which, skip, limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	since := func(one *saga) time.Time { return one.DueAt }
	if which == store.SagasParked {
		since = func(one *saga) time.Time { return one.ChangedAt }
	}
	var found []*saga
	for _, one := range s.sagas {
		if one.Name == name && (which == store.SagasParked && one.Status.Parked() || which == store.SagasLive && !one.DueAt.IsZero()) {
			found = append(found, one)
		}
	}
	slices.SortFunc(found, func(a, b *saga) int {
		return cmp.Or(since(a).Compare(since(b)), bytes.Compare(a.ID[:], b.ID[:]))
	})
	found = found[min(skip, len(found)):]
	listed := make([]store.Saga, min(limit, len(found)))
	for i := range listed {
		listed[i] = *found[i].copy()
	}
	return listed, nil
}

// SagaLog returns what has happened to an instance; see [store.Sagas].
func (s *Store) SagaLog(_ context.Context, id dedup.ClaimID, limit int) ([]store.SagaEntry, error) {
	if err := rules.CheckLimit("list log of saga", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.sagas[id]
	if found == nil {
		return nil, nil
	}
	return slices.Clone(found.log[max(0, len(found.log)-limit):]), nil
}

// ChangeSaga changes an instance, together with what change writes; see [store.Sagas].
func (s *Store) ChangeSaga(ctx context.Context, asked store.SagaLock, change func(ctx context.Context, found store.Saga) (store.SagaChange, error)) (changed store.Saga, err error) {
	err = s.inTx(ctx, func(ctx context.Context, tx *Tx) error {
		lock, err := s.lockSaga(ctx, asked.ID, tx)
		if err != nil {
			return err
		}
		found := lock.next
		s.mu.Unlock()
		if found == nil {
			return fmt.Errorf("change saga: %w", store.ErrNoSaga)
		}
		if asked.Seen != nil && asked.Seen.Version != found.Version {
			return fmt.Errorf("change saga: %w", store.ErrSagaMoved)
		}
		tx.nameMessages(cmp.Or(asked.Messages, found.Messages()))
		becomes, err := change(ctx, *found.copy())
		if err != nil {
			return err
		}
		if err := becomes.Validate(); err != nil {
			return fmt.Errorf("change saga: %w", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if lock.next != found {
			return fmt.Errorf("change saga: %w", store.ErrSagaChangedInside)
		}
		lock.next = found.become(becomes, s.clock.now())
		changed = *lock.next.copy()
		return nil
	})
	if err != nil {
		return store.Saga{}, err
	}
	return changed, nil
}

// become is the instance after a change.
func (i *saga) become(change store.SagaChange, now time.Time) *saga {
	next := *i
	entry := next.Become(change, now)
	next.log = append(slices.Clip(i.log), entry)
	return &next
}

// sagaLock keeps an instance, or the id of one to be opened, from others until a transaction ends.
type sagaLock struct {
	in   *work
	next *saga         // as the transaction leaves it
	done chan struct{} // closed at its end
}

// inTx runs run in the transaction that ctx carries, or else in one that is committed after it.
func (s *Store) inTx(ctx context.Context, run func(ctx context.Context, tx *Tx) error) error {
	if tx, err := TxFrom(ctx); err == nil {
		tx.used.Store(true)
		return run(ctx, tx)
	}
	tx := s.newTx(dedup.ClaimID{})
	defer tx.rollback() // also when run panics; after a commit it does nothing
	if err := run(context.WithValue(ctx, txKey{}, tx), tx); err != nil {
		return err
	}
	return tx.commit(func() {})
}

// lockSaga locks the store, and the instance for the transaction.
func (s *Store) lockSaga(ctx context.Context, id dedup.ClaimID, tx *Tx) (*sagaLock, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s.mu.Lock()
		if tx.isClosed() {
			s.mu.Unlock()
			return nil, store.ErrTxClosed
		}
		lock := s.sagaLocks[id]
		if lock == nil {
			lock = &sagaLock{in: tx.work, next: s.sagas[id], done: make(chan struct{})}
			s.sagaLocks[id] = lock
		}
		if lock.in == tx.work {
			return lock, nil
		}
		s.mu.Unlock()
		select {
		case <-lock.done:
		case <-ctx.Done():
		}
	}
}

// seenSaga is the instance as the transaction sees it, or nil.
func (s *Store) seenSaga(id dedup.ClaimID, tx *Tx) *store.Saga {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.sagas[id]
	if lock := s.sagaLocks[id]; lock != nil && lock.in == tx.work {
		seen = lock.next
	}
	if seen == nil {
		return nil
	}
	return seen.copy()
}

// unlockSagas ends the locks of a transaction that is closed. The store is locked.
func (s *Store) unlockSagas(w *work, committed bool) {
	for id, lock := range s.sagaLocks {
		if lock.in != w {
			continue
		}
		if committed && lock.next != s.sagas[id] {
			s.sagas[id] = lock.next
			if lock.next.IsDue(s.clock.now()) {
				s.sagasDue.Ring()
			}
		}
		delete(s.sagaLocks, id)
		close(lock.done)
	}
}

// TakeSagas leases and returns due instances; see [store.Sagas].
func (s *Store) TakeSagas(ctx context.Context, wanted store.SagaWanted) ([]store.TakenSaga, error) {
	if err := wanted.Validate(); err != nil {
		return nil, fmt.Errorf("take sagas: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	var due []*saga
	for id, one := range s.sagas {
		if one.Name == wanted.Name && one.Definition <= wanted.Definition && one.IsDue(now) &&
			(one.Vain >= rules.SuspectAfter) == wanted.Suspect && s.sagaLocks[id] == nil {
			due = append(due, one)
		}
	}
	slices.SortFunc(due, func(a, b *saga) int {
		return cmp.Or(a.DueAt.Compare(b.DueAt), bytes.Compare(a.ID[:], b.ID[:]))
	})
	taken := make([]store.TakenSaga, min(wanted.Limit, len(due)))
	for i := range taken {
		next := *due[i]
		taken[i], s.sagas[next.ID] = next.Take(wanted.Lease, now), &next
	}
	return taken, nil
}

// PostponeSaga makes an instance due after a delay; see [store.Sagas].
func (s *Store) PostponeSaga(ctx context.Context, taken store.TakenSaga, after time.Duration) error {
	if after < 0 {
		return fmt.Errorf("postpone saga: after: %v is negative", after)
	}
	return s.inTx(context.WithValue(ctx, txKey{}, nil), func(ctx context.Context, tx *Tx) error {
		lock, err := s.lockSaga(ctx, taken.ID, tx)
		if err != nil {
			return err
		}
		defer s.mu.Unlock()
		if lock.next == nil {
			return nil
		}
		if next := *lock.next; next.Postpone(taken, after, s.clock.now()) {
			lock.next = &next
		}
		return nil
	})
}

// SagaPauses reports whether an instance waits for its next try; see [store.SagaTimers].
func (s *Store) SagaPauses(_ context.Context, id dedup.ClaimID) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.sagas[id]
	return found != nil && found.Pauses, nil
}

// SagasDue returns a channel that is signalled when a commit makes an instance due; see [store.Sagas].
func (s *Store) SagasDue() (rung <-chan struct{}, stop func()) { return s.sagasDue.Listen() }

// sagaVersion is a definition of a saga.
type sagaVersion struct {
	name       string
	definition int
}

// SaveSagaRules keeps the rules of a definition; see [store.Sagas].
func (s *Store) SaveSagaRules(_ context.Context, saga store.Consumer, definition int, rules []byte) error {
	s.watched.meet(saga, s.clock.now())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sagaRules[sagaVersion{saga.Name, definition}] = bytes.Clone(rules)
	return nil
}

// SagaRules returns the rules of a definition; see [store.Sagas].
func (s *Store) SagaRules(_ context.Context, name string, definition int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rules := s.sagaRules[sagaVersion{name, definition}]
	if rules == nil {
		return nil, fmt.Errorf("find rules of saga: %w", store.ErrNoSagaRules)
	}
	return bytes.Clone(rules), nil
}
