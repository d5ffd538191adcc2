package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sagas"
)

func (l *ledger) changeSaga(ctx context.Context, lock store.SagaLock, change func(ctx context.Context, found store.Saga) (store.SagaChange, error), open sagaOpener) (store.Saga, error) {
	var none, found store.Saga
	idle := db.Limit(lock.IdleTimeout)
	if under := l.carried(ctx); under != nil {
		open, idle = partOf(under), nil // the unit has a limit of its own
	}
	if lock.Seen != nil {
		found = *lock.Seen
	}
	work, err := open(ctx, sagas.LockCall(&l.sagaPart, lock.ID, idle, &found), &found)
	if work != nil {
		defer func() { _ = work.Rollback(ctx) }() // also when change panics; when it is saved it does nothing
	}
	switch {
	case err != nil:
		return none, db.Unavailable("change saga", err)
	case found.Version == 0:
		return none, fmt.Errorf("change saga: %w", store.ErrNoSaga)
	case lock.Seen != nil && lock.Seen.Version != found.Version:
		return none, fmt.Errorf("change saga: %w", store.ErrSagaMoved)
	}
	given := found
	given.Data = bytes.Clone(found.Data) // which change may overwrite
	becomes, err := change(work.Context(ctx), given)
	if err != nil {
		return none, err
	}
	if err := becomes.Validate(); err != nil {
		return none, fmt.Errorf("change saga: %w", err)
	}
	changed := sagas.Become(found, becomes)
	save := sagas.SaveCall(&l.sagaPart, found, changed, becomes, &changed.ChangedAt)
	switch err := work.save(ctx, save, becomes.Timer.Set && becomes.Timer.After == 0); {
	case db.SQLState(err) == db.NotNullViolation && !errors.Is(err, store.ErrAborted) && changed.ChangedAt.Equal(found.ChangedAt): // it has returned nothing
		if lock.Seen != nil {
			return none, fmt.Errorf("change saga: %w", store.ErrSagaMoved)
		}
		return none, fmt.Errorf("change saga: %w", store.ErrSagaChangedInside)
	case err != nil:
		return none, fmt.Errorf("change saga: %w", err)
	}
	if changed.Status.Ended() {
		changed.EndedAt = changed.ChangedAt
	}
	return changed, nil
}
