package memory

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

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
		// Version 1 is skipped: the unit that opened the instance may have used its message ids.
		tx.nameMessages(dedup.GenerationID(asked.ID, int(found.Version)+1))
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
	next.SagaState, next.Definition = change.State, change.Definition
	next.Done, next.Data = slices.Clone(change.State.Done), bytes.Clone(change.Data)
	next.Reason, next.ChangedAt, next.EndedAt = cut(change.Reason), now, time.Time{}
	next.Version++
	next.vain = 0
	switch {
	case next.Status.Ended():
		next.EndedAt, next.dueAt = now, time.Time{}
	case change.Timer.Remove:
		next.dueAt = time.Time{}
	case change.Timer.Set:
		next.dueAt, next.timer, next.takes = now.Add(change.Timer.After), next.Version, 0
	}
	next.log = append(slices.Clip(i.log), store.SagaEntry{
		Version: next.Version, At: now, Event: change.Event, Step: i.Step, Undoing: i.Undoing, Attempts: i.Attempts,
		Status: next.Status, Reason: next.Reason, Who: change.Who, Why: change.Why,
	})
	return &next
}
