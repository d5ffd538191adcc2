package sagas

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// openSaga stores an instance with its timer and its headers (see sagaHeaders), unless it exists or its saga is not
// registered.
//
// Invariant: the constraint picks the winner. The prior check is for duplicates: an insert would make
// them wait for a transaction that is changing the instance.
const openSaga = `
WITH opened AS (
  INSERT INTO oncebox.saga
    (id, created_at, changed_at, parked_at, ended_at, definition, generation, attempts, consumer,
     undoing, command, status, step, done, scope, saga_key, fingerprint, data)
  SELECT $4, clock.now, clock.now, CASE WHEN $5 THEN clock.now END, CASE WHEN $6 THEN clock.now END, $7, $8, $9, consumer.id,
         $10, $11, $12, $13, $14::json, $15, $16, $17, $18::json
  FROM oncebox.consumer
  CROSS JOIN (SELECT oncebox.clock() AS now OFFSET 0) AS clock
  WHERE consumer.name = $1 AND consumer.shadow = $2 AND consumer.retention >= make_interval(secs => $3) AND ` + db.Durable + `
    AND (SELECT id FROM oncebox.saga` + db.ByIndex + ` WHERE id = ANY (ARRAY[$4::uuid]) ORDER BY id LIMIT 1) IS NULL
  ON CONFLICT ON CONSTRAINT saga_once DO NOTHING
  RETURNING id, created_at, ended_at, version, definition, consumer
), timed AS (
  INSERT INTO oncebox.saga_timer (saga_id, due_at, generation, definition, consumer)
  SELECT id, created_at, version, definition, consumer
  FROM opened
  WHERE ended_at IS NULL
), traced AS (
  INSERT INTO oncebox.saga_log (saga_id, version, at, event, step, undoing, attempts, status, reason, who, why)
  SELECT id, version, created_at, 'started', $13, $10, $9, $12, $19::text, '', ''
  FROM opened
  WHERE $19::text IS NOT NULL
)
SELECT version
FROM opened`

// Open stores a new instance and returns nil, or returns the one that is there.
func Open(ctx context.Context, s *Store, run runner, opening store.SagaOpening) (*store.Saga, error) {
	if err := opening.Validate(); err != nil {
		return nil, fmt.Errorf("open saga: %w", err)
	}
	data, err := seal.Data(s.db.Keys, opening.ID, opening.Data)
	if err != nil {
		return nil, db.Unavailable("open saga", err)
	}
	opened := false
	open := db.Call{SQL: s.sql.open, Args: openingArgs(opening, data), Each: func(func(...any) error) error { opened = true; return nil }}
	// find sees an instance that open waited for. If there is none, the saga is not registered yet. It
	// is registered through run, since a handler may hold the last connection.
	var found store.Saga
	find := s.findSagaCall(opening.ID, &found)
	const registering = 2
	for step, call := range []db.Call{open, find, registering: open, find} {
		calls := []db.Call{call}
		if step == registering {
			calls = []db.Call{s.db.RegisterCall(opening.Saga, new(int16)), call}
		}
		if err := run(ctx, calls...); err != nil {
			if step == registering {
				err = s.db.NoteRegistration(err)
			}
			return nil, db.Unavailable("open saga", err)
		}
		switch {
		case opened:
			return nil, nil
		case found.Version > 0:
			return &found, nil
		}
	}
	return nil, errors.New("open saga: it was there a moment ago and is gone; open it again")
}

func openingArgs(o store.SagaOpening, data string) []any {
	key, _ := o.Key.Canonical() // it was validated
	state := o.State
	return append(db.ConsumerArgs(o.Saga),
		db.UUIDOf(o.ID), state.Status.Parked(), state.Status.Ended(), o.Definition, state.Generation, state.Attempts,
		state.Undoing, commandOf(state), string(state.Status), state.Step, encodeDone(state.Done),
		key.Scope, key.ID, o.Fingerprint.Bytes(), data, encodeHeaders(o.Headers))
}

// lockSaga makes changes of an instance take turns, and limits how long its transaction may be
// left idle.
const lockSaga = `
SELECT ` + sagaColumns + `,
       CASE WHEN ` + db.Durable + `
       THEN set_config('idle_in_transaction_session_timeout', coalesce($2, current_setting('idle_in_transaction_session_timeout')), true) END` + fromSaga + `
FOR NO KEY UPDATE OF saga`

// LockCall locks an instance and reads it. idle is from [db.Limit]. It leaves into as it is when there is none.
func LockCall(s *Store, id dedup.ClaimID, idle any, into *store.Saga) db.Call {
	return db.Call{SQL: s.sql.lock, Args: []any{db.UUIDOf(id), idle}, Each: s.scanSaga(into, new(string))}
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
  WHERE timer.saga_id = $1
)`
	removeTimer timerWrite = `, timed AS (
  DELETE FROM oncebox.saga_timer
  WHERE saga_id = $1
)`
)

// Become returns the instance after a change, except for its timestamps.
func Become(found store.Saga, change store.SagaChange) store.Saga {
	found.SagaState, found.Definition, found.Version = change.State, change.Definition, found.Version+1
	found.Done, found.Data = slices.Clone(change.State.Done), bytes.Clone(change.Data)
	found.Reason, found.EndedAt = db.Cut(change.Reason, store.MaxReasonBytes), time.Time{}
	return found
}

// SaveCall writes a change, and reads its time into at. It violates NOT NULL if the instance is no longer as it was found.
func SaveCall(s *Store, found, next store.Saga, change store.SagaChange, at *time.Time) (_ db.Call, err error) {
	var data any
	if !bytes.Equal(found.Data, next.Data) {
		if data, err = seal.Data(s.db.Keys, found.ID, next.Data); err != nil || found.Unreadable != nil {
			return db.Call{}, cmp.Or(found.Unreadable, err)
		}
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
	return db.Call{SQL: s.sql.save[timer], Args: args, Searches: true, Each: func(scan func(...any) error) error { return scan(at) }}, nil
}
