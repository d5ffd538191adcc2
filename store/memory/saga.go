package memory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// saga is a saga instance. A stored instance is replaced, never modified.
type saga struct {
	store.Saga
	dueAt time.Time // when it can be taken; zero: never
	timer int64     // the version for which the timer was set
	takes int       // since then
	vain  int       // takes without any change
	log   []store.SagaEntry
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
		lock.next = begun(opening, s.clock.now())
		return nil
	})
	return found, err
}

func begun(opening store.SagaOpening, now time.Time) *saga {
	one := &saga{dueAt: now, timer: 1, Saga: store.Saga{
		SagaState: opening.State, ID: opening.ID, Name: opening.Saga.Name, Definition: opening.Definition,
		Key: opening.Key, Fingerprint: opening.Fingerprint, Version: 1, Data: opening.Data, CreatedAt: now, ChangedAt: now,
	}}
	if one.Status.Ended() {
		one.EndedAt, one.dueAt = now, time.Time{}
	}
	one.Saga = *one.copy()
	return one
}

// copy returns a deep copy for callers.
func (i *saga) copy() *store.Saga {
	one := i.Saga
	one.Data, one.Done = bytes.Clone(one.Data), slices.Clone(one.Done)
	return &one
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
	switch {
	case which != store.SagasParked && which != store.SagasLive:
		return nil, fmt.Errorf("list sagas: unknown set of %d bytes", len(which))
	case skip < 0:
		return nil, errors.New("list sagas: skip: is negative")
	case limit < 1 || limit > 1000:
		return nil, fmt.Errorf("list sagas: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	since := func(one *saga) time.Time { return one.dueAt }
	if which == store.SagasParked {
		since = func(one *saga) time.Time { return one.ChangedAt }
	}
	var found []*saga
	for _, one := range s.sagas {
		if one.Name == name && (which == store.SagasParked && one.Status.Parked() || which == store.SagasLive && !one.dueAt.IsZero()) {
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
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list log of saga: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.sagas[id]
	if found == nil {
		return nil, nil
	}
	return slices.Clone(found.log[max(0, len(found.log)-limit):]), nil
}
