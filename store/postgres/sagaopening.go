package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// openSaga stores an instance with its timer, unless it exists or its saga is not registered.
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
  WHERE consumer.name = $1 AND consumer.shadow = $2 AND consumer.retention >= make_interval(secs => $3)
    AND NOT EXISTS (SELECT FROM oncebox.saga WHERE id = $4)
  ON CONFLICT ON CONSTRAINT saga_once DO NOTHING
  RETURNING id, created_at, ended_at, version, definition, consumer
), timed AS (
  INSERT INTO oncebox.saga_timer (saga_id, due_at, generation, definition, consumer)
  SELECT id, created_at, version, definition, consumer
  FROM opened
  WHERE ended_at IS NULL
)
SELECT version
FROM opened`

// openInstance stores a new instance and returns nil, or returns the one that is there.
func openInstance(ctx context.Context, s *sagaStore, run runner, opening store.SagaOpening) (*store.Saga, error) {
	if err := opening.Validate(); err != nil {
		return nil, fmt.Errorf("open saga: %w", err)
	}
	opened := false
	open := db.Call{SQL: s.sql.open, Args: openingArgs(opening), Each: func(func(...any) error) error { opened = true; return nil }}
	// find sees an instance that open waited for. If there is none, the saga is not registered yet. It
	// is registered through run, since a handler may hold the last connection.
	var found store.Saga
	find := s.findSagaCall(opening.ID, &found)
	register := s.db.RegisterCall(opening.Saga)
	for _, calls := range [][]db.Call{{open}, {find}, {register, open}, {find}} {
		if err := run(ctx, calls...); err != nil {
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

func openingArgs(o store.SagaOpening) []any {
	key, _ := o.Key.Canonical() // it was validated
	state := o.State
	return append(db.ConsumerArgs(o.Saga),
		db.UUIDOf(o.ID), state.Status.Parked(), state.Status.Ended(), o.Definition, state.Generation, state.Attempts,
		state.Undoing, commandOf(state), string(state.Status), state.Step, encodeDone(state.Done),
		key.Scope, key.ID, o.Fingerprint.Bytes(), string(o.Data))
}
