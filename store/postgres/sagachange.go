package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// lockSaga makes changes of an instance take turns, and limits how long its transaction may be
// left idle.
const lockSaga = `
SELECT ` + sagaColumns + `,
       set_config('idle_in_transaction_session_timeout', coalesce($2, current_setting('idle_in_transaction_session_timeout')), true)
FROM oncebox.saga
WHERE saga.id = $1
FOR NO KEY UPDATE`

// lockSagaCall locks an instance and reads it. idle is from [db.Limit]. It leaves into as it is when there is none.
func lockSagaCall(s *sagaStore, id dedup.ClaimID, idle any, into *store.Saga) db.Call {
	return db.Call{SQL: s.sql.lock, Args: []any{db.UUIDOf(id), idle}, Each: scanSaga(into, new(string))}
}

// saveSaga writes an instance, its timer and its log. It is sent with COMMIT, so it must fail if the instance
// has changed: the log entry then has no instance, which violates a constraint. Unchanged data is not sent.
const saveSaga = `
WITH saved AS (
  UPDATE oncebox.saga
  SET version = version + 1, changed_at = clock.now,
      parked_at = CASE WHEN $3 THEN clock.now END, ended_at = CASE WHEN $4 THEN clock.now END,
      definition = $5, status = $6, undoing = $7, step = $8, command = $9, attempts = $10, generation = $11,
      done = $12::json, last_error = $13, data = coalesce($14::json, data)
  FROM (SELECT oncebox.clock() AS now OFFSET 0) AS clock
  WHERE id = $1 AND version = $2
  RETURNING id, changed_at, version, definition, consumer
)$timer
INSERT INTO oncebox.saga_log (saga_id, version, at, event, step, undoing, attempts, status, reason, who, why)
SELECT saved.id, saved.version, saved.changed_at, $15, $16, $17, $18, $6, $13, $19, $20
FROM (SELECT) AS change
LEFT JOIN saved ON true
RETURNING at`

// timerWrite is what a change does to the instance's timer.
type timerWrite string

const (
	keepTimer timerWrite = ``
	setTimer  timerWrite = `, timed AS (
  INSERT INTO oncebox.saga_timer (saga_id, due_at, generation, definition, consumer)
  SELECT id, changed_at + make_interval(secs => $21), version, definition, consumer
  FROM saved
  ON CONFLICT ON CONSTRAINT saga_timer_once
  DO UPDATE SET due_at = excluded.due_at, generation = excluded.generation, definition = excluded.definition, seen = 0, takes = 0, vain = 0
)`
	// moveTimer updates the timer's definition.
	moveTimer timerWrite = `, timed AS (
  UPDATE oncebox.saga_timer AS timer
  SET definition = saved.definition
  FROM saved
  WHERE timer.saga_id = saved.id
)`
	removeTimer timerWrite = `, timed AS (
  DELETE FROM oncebox.saga_timer
  WHERE saga_id = $1
)`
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
	work, err := open(ctx, lockSagaCall(&l.sagaPart, lock.ID, idle, &found), &found)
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
	changed := become(found, becomes)
	save := saveSagaCall(&l.sagaPart, found, changed, becomes, &changed.ChangedAt)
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

// become returns the instance after a change, except for its timestamps.
func become(found store.Saga, change store.SagaChange) store.Saga {
	found.SagaState, found.Definition, found.Version = change.State, change.Definition, found.Version+1
	found.Done, found.Data = slices.Clone(change.State.Done), bytes.Clone(change.Data)
	found.Reason, found.EndedAt = db.Cut(change.Reason, store.MaxReasonBytes), time.Time{}
	return found
}

// saveSagaCall writes a change, and reads its time into at. It violates NOT NULL if the instance is no longer as it was found.
func saveSagaCall(s *sagaStore, found, next store.Saga, change store.SagaChange, at *time.Time) db.Call {
	var data any
	if !bytes.Equal(found.Data, next.Data) {
		data = string(next.Data)
	}
	args := []any{
		db.UUIDOf(found.ID), found.Version, next.Status.Parked(), next.Status.Ended(),
		next.Definition, string(next.Status), next.Undoing, next.Step, commandOf(next.SagaState), next.Attempts, next.Generation,
		encodeDone(next.Done), db.EncodeText(next.Reason), data,
		change.Event, found.Step, found.Undoing, found.Attempts, change.Who, change.Why,
	}
	timer := keepTimer
	switch {
	case next.Status.Ended() || change.Timer.Remove:
		timer = removeTimer
	case change.Timer.Set:
		timer, args = setTimer, append(args, db.Seconds(change.Timer.After))
	case next.Definition != found.Definition:
		timer = moveTimer
	}
	return db.Call{SQL: s.sql.save[timer], Args: args, Each: func(scan func(...any) error) error { return scan(at) }}
}
