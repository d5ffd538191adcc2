package postgres

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sagas"
)

// sagaWork is a transaction in which an instance is changed.
type sagaWork interface {
	// Context returns parent with the transaction in it.
	Context(parent context.Context) context.Context
	// save commits after last. due says that an instance is due then.
	save(ctx context.Context, last db.Call, due bool) error
	// Fault is that of [faultFinder].
	Fault(ctx context.Context, err error) error
	// Rollback undoes everything, unless it was saved.
	Rollback(ctx context.Context) error
}

// sagaOpener begins it with a statement that reads the instance.
type sagaOpener func(ctx context.Context, lock db.Call, found *store.Saga) (sagaWork, error)

// nameMessages gives the messages of a change their ids. Those of version 1 may be taken by the
// unit that has opened the instance, if it has the same claim.
func (o *outgoing) nameMessages(lock store.SagaLock, found store.Saga) {
	o.ids.Claim = nameOfChange(lock, found)
}

// nameOfChange is what a change's messages and setbacks go by.
func nameOfChange(lock store.SagaLock, found store.Saga) dedup.ClaimID {
	if lock.Messages.IsZero() {
		return nextChange(found)
	}
	return dedup.NamespacedID(lock.Messages, found.Namespace)
}

// nextChange identifies the change that follows a version of an instance.
func nextChange(found store.Saga) dedup.ClaimID {
	return dedup.NamespacedID(dedup.GenerationID(found.ID, int(found.Version)+1), found.Namespace)
}

// ChangeSaga changes an instance; see [store.Sagas]. It takes two round trips in addition to those of
// change, or one if lock.Seen is set.
func (s *Store) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(ctx context.Context, found store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	return s.changeSaga(ctx, lock, change, func(ctx context.Context, first db.Call, found *store.Saga) (sagaWork, error) {
		u, err := s.openSaga(ctx, lock, first)
		if u == nil {
			return nil, err
		}
		u.tx.outgoing.nameMessages(lock, *found)
		return u, err
	})
}

// openSaga begins with the statement that locks the instance, unless the caller has seen it and no run has had a setback.
func (s *Store) openSaga(ctx context.Context, lock store.SagaLock, first db.Call) (*unit, error) {
	if lock.Seen != nil && !s.setbacks.Has(nameOfChange(lock, *lock.Seen)) {
		return s.openLate(ctx, dedup.ClaimID{}, lock.IdleTimeout)
	}
	u, err := s.openUnit(ctx, dedup.ClaimID{}, sql.LevelDefault, s.queueGuarded([]db.Call{first}))
	if u == nil {
		return nil, err
	}
	if u.locks = true; lock.Seen != nil {
		u.patience = lock.IdleTimeout // as without the lock
	}
	return u, err
}

func (u *unit) save(ctx context.Context, last db.Call, due bool) error {
	u.last = &last
	u.tx.sagaDue(due)
	return u.Commit(ctx)
}

// ChangeSaga changes an instance; see [store.Sagas].
func (s *SQLStore) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(ctx context.Context, found store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	return s.changeSaga(ctx, lock, change, func(ctx context.Context, first db.Call, found *store.Saga) (sagaWork, error) {
		return s.openSaga(ctx, lock, first, found)
	})
}

func (s *SQLStore) openSaga(ctx context.Context, lock store.SagaLock, first db.Call, found *store.Saga) (sagaWork, error) {
	tx, err := s.beginTx(ctx)
	if err != nil {
		return nil, err
	}
	u := s.newUnit(tx, dedup.ClaimID{})
	u.locks = true
	err = db.SQLSession{On: tx}.Run(ctx, first)
	u.met(err)
	u.tx.outgoing.nameMessages(lock, *found)
	return u, err
}

func (u *sqlUnit) save(ctx context.Context, last db.Call, due bool) error {
	u.last = new(u.store.db.InOneTrip(last))
	u.tx.sagaDue(due)
	return u.Commit(ctx)
}

// OpenSaga stores a new instance, in one round trip on pgx; see [store.Sagas].
func (l *ledger) OpenSaga(ctx context.Context, opening store.SagaOpening) (*store.Saga, error) {
	run, under := l.db.Pipeline, l.carried(ctx)
	if under != nil {
		run = under.run
	}
	found, err := sagas.Open(ctx, &l.sagaPart, run, opening)
	switch {
	case err != nil || found != nil:
	case under != nil:
		under.sagaDue(true)
	default:
		l.sagaBell.Ring()
	}
	return found, err
}

// SagaLog returns the history of an instance; see [store.Sagas].
func (l *ledger) SagaLog(ctx context.Context, id dedup.ClaimID, limit int) ([]store.SagaEntry, error) {
	run := l.db.Pipeline
	if under := l.carried(ctx); under != nil {
		run = under.run
	}
	return sagas.Log(ctx, &l.sagaPart, run, id, limit)
}

// SagaRules returns the rules of a definition; see [store.Sagas].
func (l *ledger) SagaRules(ctx context.Context, name string, definition int) ([]byte, error) {
	run := l.db.Pipeline
	if under := l.carried(ctx); under != nil {
		run = under.run
	}
	return sagas.Rules(ctx, &l.sagaPart, run, name, definition)
}

// SagaPauses reports whether an instance waits for its next try; see [store.SagaTimers].
func (l *ledger) SagaPauses(ctx context.Context, id dedup.ClaimID) (bool, error) {
	run := l.db.Pipeline
	if under := l.carried(ctx); under != nil {
		run = under.run
	}
	return sagas.Pauses(ctx, &l.sagaPart, run, id)
}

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
		if own := work.Fault(ctx, err); own != nil {
			err = ownFault(own, err)
		}
		return none, err
	}
	if err := becomes.Validate(); err != nil {
		return none, fmt.Errorf("change saga: %w", err)
	}
	changed := sagas.Become(found, becomes)
	save, err := sagas.SaveCall(&l.sagaPart, found, changed, becomes, &changed.ChangedAt)
	if err != nil {
		return none, db.Unavailable("change saga", err)
	}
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
