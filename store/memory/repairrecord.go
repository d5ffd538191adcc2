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
)

// FindRecord returns a record without its key and answer; see [store.RecordLister].
func (s *Store) FindRecord(_ context.Context, id dedup.ClaimID) (store.RecordState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.records[id]
	if found == nil {
		return store.RecordState{}, fmt.Errorf("find record: %w", store.ErrNoClaim)
	}
	return s.stateOf(found), nil
}

// stateOf returns the operator's view of a record. The store is locked.
func (s *Store) stateOf(one *record) store.RecordState {
	state := store.RecordState{
		ClaimID: one.id, Consumer: one.consumer, CreatedAt: one.createdAt, Now: s.clock.now(),
		Record: one.Record, Attempts: one.attempts, Reason: one.reason, Saga: one.saga, Calls: s.callsOf(one.id),
	}
	state.Record.Fingerprint = dedup.Fingerprint{}
	return state
}

// ListRecords returns records; see [store.RecordLister].
func (s *Store) ListRecords(_ context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	if err := which.Validate(); err != nil {
		return nil, fmt.Errorf("list records: %w", err)
	}
	at := map[store.RecordChoice]func(a, b *record) int{
		store.ChooseUnresolved: func(a, b *record) int { return a.createdAt.Compare(b.createdAt) },
		store.ChooseProcessing: func(a, b *record) int { return a.LockedUntil.Compare(b.LockedUntil) },
		store.ChooseCompleted:  func(a, b *record) int { return b.CompletedAt.Compare(a.CompletedAt) },
		store.ChooseFailed:     func(a, b *record) int { return b.CompletedAt.Compare(a.CompletedAt) },
	}
	return s.listRecords(limit, at[which.Which], func(one *record, now time.Time) bool {
		if which.Consumer != "" && one.consumer.Name != which.Consumer {
			return false
		}
		switch which.Which {
		case store.ChooseUnresolved:
			return !one.consumer.Shadow && one.Unresolved(now, 0)
		case store.ChooseProcessing:
			return one.Status == dedup.Processing
		case store.ChooseCompleted:
			return one.Status == dedup.Completed
		}
		return one.Status == dedup.Failed
	})
}

// ListCalled returns records for which a provider was called; see [store.RecordLister].
func (s *Store) ListCalled(_ context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	return s.listRecords(limit, func(_, _ *record) int { return 0 }, func(one *record, _ time.Time) bool {
		return bytes.Compare(one.id[:], which.After[:]) > 0 && slices.ContainsFunc(s.callsOf(one.id), func(made store.MadeCall) bool {
			return made.Provider == which.Provider && !made.FirstAt.Before(which.Since)
		})
	})
}

func (s *Store) listRecords(limit int, order func(a, b *record) int, chosen func(one *record, now time.Time) bool) ([]store.RecordState, error) {
	if limit < 1 || limit > 1000 {
		return nil, fmt.Errorf("list records: limit: %d is not from 1 to 1000", limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*record
	for _, one := range s.records {
		if chosen(one, s.clock.now()) {
			found = append(found, one)
		}
	}
	slices.SortFunc(found, func(a, b *record) int { return cmp.Or(order(a, b), bytes.Compare(a.id[:], b.id[:])) })
	listed := make([]store.RecordState, min(limit, len(found)))
	for i := range listed {
		listed[i] = s.stateOf(found[i])
	}
	return listed, nil
}
