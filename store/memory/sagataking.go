package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
)

func (i *saga) due(now time.Time) bool { return !i.dueAt.IsZero() && !i.dueAt.After(now) }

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
		if one.Name == wanted.Name && one.Definition <= wanted.Definition && one.due(now) &&
			(one.vain >= 2) == wanted.Suspect && s.sagaLocks[id] == nil {
			due = append(due, one)
		}
	}
	slices.SortFunc(due, func(a, b *saga) int {
		return cmp.Or(a.dueAt.Compare(b.dueAt), bytes.Compare(a.ID[:], b.ID[:]))
	})
	taken := make([]store.TakenSaga, min(wanted.Limit, len(due)))
	for i := range taken {
		next := *due[i]
		next.dueAt = now.Add(wanted.Lease)
		next.takes++
		next.vain++
		s.sagas[next.ID] = &next
		taken[i] = store.TakenSaga{Saga: *next.copy(), TimerVersion: next.timer, Takes: next.takes, Vain: next.vain}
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
		found := lock.next
		if found == nil || found.dueAt.IsZero() || found.timer != taken.TimerVersion || found.takes != taken.Takes {
			return nil
		}
		next := *found
		next.dueAt = s.clock.now().Add(after)
		next.takes, next.vain = max(0, next.takes-1), max(0, next.vain-1)
		lock.next = &next
		return nil
	})
}

// SagasDue returns a channel that is signalled when a commit makes an instance due; see [store.Sagas].
func (s *Store) SagasDue() (rung <-chan struct{}, stop func()) { return s.sagasDue.Listen() }
