// Package sagas keeps the instances of sagas, with their timers and logs; see [store.Sagas].
//
// Start with change.go, where an instance is opened, locked and saved; package postgres runs those statements in the
// handler's transaction. take.go leases the instances that are due, and sagas.go finds and lists them.
package sagas

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Store keeps the instances of sagas. Its exported methods are public: package postgres embeds it.
type Store struct {
	forRunners
	db     *db.DB
	sql    statements
	floors *floors
}

// New returns the sagas of a database. All timers are scanned once in scanEvery; see floors.
func New(on *db.DB, scanEvery time.Duration) Store {
	return Store{db: on, sql: newStatements(on.In), floors: &floors{every: scanEvery, known: make(map[wantedSagas]floor)}}
}

// runner runs calls in one transaction: a handler's, or one of their own.
type runner func(ctx context.Context, calls ...db.Call) error

// statements are about instances of sagas.
type statements struct {
	open, find, parked, live, log  string
	take, takeSuspect, postpone    string
	lock, rules, saveRules, pauses string
	save                           map[timerWrite]string
}

func newStatements(in func(string) string) statements {
	ready := statements{
		open: in(openSaga), find: in(findSaga), parked: in(parkedSagas), live: in(liveSagas), log: in(sagaLog), pauses: in(sagaPauses),
		take: in(TakeUnsuspected()), takeSuspect: in(strings.ReplaceAll(takeSagas, "$suspect", suspected)),
		postpone: in(postponeSaga), lock: in(lockSaga), rules: in(sagaRules), saveRules: in(saveSagaRules), save: make(map[timerWrite]string),
	}
	for _, timer := range []timerWrite{keepTimer, setTimer, moveTimer, removeTimer} {
		ready.save[timer] = in(strings.ReplaceAll(saveSaga, "$timer", string(timer)))
	}
	return ready
}

// fromSaga finds the instance $1, also in a handler's transaction.
const fromSaga = `
FROM oncebox.saga` + db.ByIndex + `
WHERE saga.id = ANY (ARRAY[$1::uuid])
ORDER BY saga.id
LIMIT 1`

const findSaga = `
SELECT ` + sagaColumns + fromSaga

// FindSaga returns an instance; see [store.Sagas].
func (s *Store) FindSaga(ctx context.Context, id dedup.ClaimID) (store.Saga, error) {
	var found store.Saga
	err := s.db.Pipeline(ctx, s.findSagaCall(id, &found))
	if err == nil && found.Version == 0 {
		return found, fmt.Errorf("find saga: %w", store.ErrNoSaga)
	}
	return found, db.Unavailable("find saga", err)
}

// findSagaCall leaves into as it is when there is none.
func (s *Store) findSagaCall(id dedup.ClaimID, into *store.Saga) db.Call {
	return db.Call{SQL: s.sql.find, Args: []any{db.UUIDOf(id)}, Each: s.scanSaga(into)}
}

const parkedSagas = `
SELECT ` + sagaColumns + `
FROM oncebox.saga
WHERE saga.consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
  AND saga.parked_at IS NOT NULL
ORDER BY saga.parked_at, saga.id
LIMIT $2
OFFSET $3`

const liveSagas = `
SELECT ` + sagaColumns + `
FROM oncebox.saga_timer AS timer
CROSS JOIN LATERAL (SELECT * FROM oncebox.saga WHERE id = timer.saga_id OFFSET 0) AS saga
WHERE timer.consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
ORDER BY timer.due_at
LIMIT $2
OFFSET $3`

// ListSagas returns instances, in the order of their set; see [store.Sagas].
func (s *Store) ListSagas(ctx context.Context, name string, which store.SagaSet, skip, limit int) ([]store.Saga, error) {
	sql := map[store.SagaSet]string{store.SagasParked: s.sql.parked, store.SagasLive: s.sql.live}[which]
	switch {
	case sql == "":
		return nil, fmt.Errorf("list sagas: which: unknown set of %d bytes", len(which))
	case skip < 0:
		return nil, fmt.Errorf("list sagas: skip: %d is negative", skip)
	}
	return db.List(ctx, s.db, "list sagas", limit, sql, []any{name, limit, skip}, func(scan func(...any) error) (one store.Saga, err error) {
		err = s.scanSaga(&one)(scan)
		return one, err
	})
}

// sagaLog leaves out version 1, which is not a change; see sagaHeaders.
const sagaLog = `
SELECT version, at, event, step, undoing, attempts, status, reason, who, why
FROM oncebox.saga_log
WHERE saga_id = $1 AND version > 1
ORDER BY version DESC
LIMIT $2`

// Log returns the history of an instance; see [store.Sagas].
func Log(ctx context.Context, s *Store, run runner, id dedup.ClaimID, limit int) (entries []store.SagaEntry, err error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list log of saga: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	err = run(ctx, db.InOrder, db.Call{SQL: s.sql.log, Args: []any{db.UUIDOf(id), limit}, Each: func(scan func(...any) error) error {
		var e store.SagaEntry
		var reason string
		err := scan(&e.Version, &e.At, &e.Event, &e.Step, &e.Undoing, &e.Attempts, (*string)(&e.Status), &reason, &e.Who, &e.Why)
		if err == nil {
			e.Reason, err = db.DecodeText(reason)
		}
		entries = append(entries, e)
		return err
	}})
	slices.Reverse(entries)
	return entries, db.Unavailable("list log of saga", err)
}

const saveSagaRules = `
INSERT INTO oncebox.saga_definition AS kept (consumer, definition, rules)
VALUES ($1, $2, $3::jsonb)
ON CONFLICT ON CONSTRAINT saga_definition_once
DO UPDATE SET rules = excluded.rules
WHERE kept.rules <> excluded.rules`

// SaveSagaRules keeps the rules of a definition; see [store.Sagas].
func (s *Store) SaveSagaRules(ctx context.Context, saga store.Consumer, definition int, rules []byte) error {
	registered, err := s.db.Register(ctx, saga)
	if err != nil {
		return fmt.Errorf("save rules of saga: %w", err)
	}
	err = s.db.Pipeline(ctx, db.Call{SQL: s.sql.saveRules, Args: []any{registered.ID, definition, string(rules)}})
	return db.Unavailable("save rules of saga", err)
}

const sagaRules = `
SELECT rules::text
FROM oncebox.saga_definition
WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
  AND definition = $2`

// Rules returns the rules of a definition; see [store.Sagas].
func Rules(ctx context.Context, s *Store, run runner, name string, definition int) ([]byte, error) {
	var rules []byte
	err := run(ctx, db.Call{SQL: s.sql.rules, Args: []any{name, definition}, Each: func(scan func(...any) error) error { return scan(&rules) }})
	if err == nil && rules == nil {
		return nil, fmt.Errorf("find rules of saga: %w", store.ErrNoSagaRules)
	}
	return rules, db.Unavailable("find rules of saga", err)
}
