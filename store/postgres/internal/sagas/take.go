package sagas

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// takeSagas postpones due timers by the lease and returns their instances, skipping locked ones. Timers are found by
// index and updated by ctid. db.PageSettings rules out the full scans that the planner may choose for small tables.
//
// Invariant: instances are locked after their timers, so each is read as of its latest change, not as
// of the start of the statement.
const takeSagas = `
UPDATE oncebox.saga_timer AS timer
SET due_at = oncebox.clock() + make_interval(secs => $4), takes = timer.takes + 1,
    vain = CASE WHEN timer.seen = instance.version THEN timer.vain + 1 ELSE 1 END, seen = instance.version
FROM (
  SELECT ctid, saga_id, due_at
  FROM oncebox.saga_timer
  WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
    AND due_at <= (SELECT oncebox.clock())
    AND due_at >= coalesce($5::timestamptz, '-infinity')
    AND definition <= $2
    AND $suspect
  ORDER BY due_at
  LIMIT $3
  FOR UPDATE SKIP LOCKED
) AS due
CROSS JOIN LATERAL (
  SELECT ` + sagaColumns + `
  FROM oncebox.saga
  WHERE saga.id = due.saga_id
  FOR NO KEY UPDATE SKIP LOCKED
) AS instance
WHERE timer.ctid = due.ctid
RETURNING instance.*, timer.generation, timer.takes, timer.vain, due.due_at`

// An instance is suspect when it was taken twice and has not changed since.
const (
	suspected   = `vain >= 2 AND seen = (SELECT version FROM oncebox.saga WHERE id = saga_id)`
	unsuspected = `NOT (` + suspected + `)`
)

// TakeUnsuspected is the statement that takes the instances which are not suspect, without the schema.
func TakeUnsuspected() string { return strings.ReplaceAll(takeSagas, "$suspect", unsuspected) }

// TakeSagas leases and returns due instances, in one round trip on pgx; see [store.Sagas].
func (s *Store) TakeSagas(ctx context.Context, wanted store.SagaWanted) ([]store.TakenSaga, error) {
	if err := wanted.Validate(); err != nil {
		return nil, fmt.Errorf("take sagas: %w", err)
	}
	kind := wantedSagas{wanted.Name, wanted.Definition}
	sql, from := s.sql.takeSuspect, (*time.Time)(nil)
	if !wanted.Suspect {
		sql, from = s.sql.take, s.floors.look(kind)
	}
	type inTurn struct {
		store.TakenSaga
		dueAt time.Time
	}
	var due []inTurn
	take := db.Call{SQL: sql, Args: []any{wanted.Name, wanted.Definition, wanted.Limit, db.Seconds(wanted.Lease), from}, Each: func(scan func(...any) error) error {
		var one inTurn
		err := s.scanSaga(&one.Saga, &one.TimerVersion, &one.Takes, &one.Vain, &one.dueAt)(scan)
		due = append(due, one)
		return err
	}}
	err := s.db.Pipeline(ctx, db.Call{SQL: db.PageSettings, Each: db.SkipRow}, take)
	if err != nil {
		return nil, db.Unavailable("take sagas", err)
	}
	slices.SortFunc(due, func(a, b inTurn) int { return a.dueAt.Compare(b.dueAt) })
	if len(due) > 0 && !wanted.Suspect {
		s.floors.taken(kind, due[0].dueAt)
	}
	taken := make([]store.TakenSaga, len(due))
	for i, one := range due {
		taken[i] = one.TakenSaga
	}
	return taken, nil
}

// postponeSaga marks the timer for sagaPauses by a version that no instance has, unless seen still counts deaths.
const postponeSaga = `
UPDATE oncebox.saga_timer
SET due_at = oncebox.clock() + make_interval(secs => $4), takes = greatest(takes - 1, 0), vain = greatest(vain - 1, 0),
    seen = CASE WHEN vain <= 1 THEN -1 ELSE seen END
WHERE saga_id = $1 AND generation = $2 AND takes = $3`

// PostponeSaga makes an instance due after the given delay; see [store.Sagas].
func (s *Store) PostponeSaga(ctx context.Context, taken store.TakenSaga, after time.Duration) error {
	if after < 0 {
		return fmt.Errorf("postpone saga: after: %v is negative", after)
	}
	err := s.db.Pipeline(ctx, db.Call{SQL: s.sql.postpone, Args: []any{db.UUIDOf(taken.ID), taken.TimerVersion, taken.Takes, db.Seconds(after)}})
	return db.Unavailable("postpone saga", err)
}

// sagaPauses finds a timer that postponeSaga has marked, or that has no take. A runner that extends its lease also leaves
// no take, but only between two steps: seen and attempts are then 0.
const sagaPauses = `
SELECT
FROM oncebox.saga_timer` + db.ByIndex + `
WHERE saga_id = ANY (ARRAY[$1::uuid]) AND (seen = -1 OR takes = 0 AND (seen > 0 OR (SELECT attempts` + fromSaga + `) > 0))
ORDER BY saga_id
LIMIT 1`

// Pauses reports whether an instance waits for its next try; see [store.SagaTimers].
func Pauses(ctx context.Context, s *Store, run runner, id dedup.ClaimID) (pauses bool, err error) {
	err = run(ctx, db.Call{SQL: s.sql.pauses, Args: []any{db.UUIDOf(id)}, Each: db.NoteRow(&pauses)})
	return pauses, db.Unavailable("look at timer of saga", err)
}

// floors remembers up to when each saga's timers were taken. Deleted timers stay in the index while an
// older transaction is open, and there may be millions, so polls must skip them.
//
// Invariant: a floor is only an optimization. All timers are scanned periodically, since a long
// transaction may have set one below it.
type floors struct {
	every time.Duration // interval between full scans
	mu    sync.Mutex
	known map[wantedSagas]floor
}

// wantedSagas are those that one kind of runner takes: others may leave later definitions behind.
type wantedSagas struct {
	name       string
	definition int
}

type floor struct {
	at    time.Time // of the database
	whole time.Time // of the process: time of the last full scan
}

const (
	// floorSlack is longer than most transactions that set a timer.
	floorSlack = 5 * time.Second
	// ScanEvery is the maximum delay of a timer set by a longer transaction.
	ScanEvery = 10 * time.Second
)

// look returns from where to look for due timers; nil for all of them.
func (f *floors) look(saga wantedSagas) *time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.known[saga]
	if time.Since(known.whole) >= f.every || known.at.IsZero() {
		known.whole = time.Now()
		f.known[saga] = known
		return nil
	}
	from := known.at.Add(-floorSlack)
	return &from
}

// taken notes the oldest of the timers that were taken.
func (f *floors) taken(saga wantedSagas, oldest time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.known[saga]
	known.at = oldest
	f.known[saga] = known
}
