package records

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// recordStates reads the record fields that operators may see, unordered.
const recordStates = `
SELECT record.claim_id, consumer.name, consumer.shadow, extract(epoch FROM consumer.retention)::float8,
       record.created_at, oncebox.clock(), record.status, record.generation, record.lock_version, record.locked_until,
       record.released, coalesce(record.failure_class, ''), record.completed_at, nullif(record.expires_at, 'infinity'),
       record.attempts, record.last_error, record.saga
FROM oncebox.idempotency_store AS record
JOIN oncebox.consumer ON consumer.id = record.consumer
WHERE record.claim_id = ANY ($1::uuid[])`

// FindRecord returns an operator's view of a record; see [store.RecordLister].
func (s *Store) FindRecord(ctx context.Context, id dedup.ClaimID) (store.RecordState, error) {
	var found []store.RecordState
	err := s.db.Query(ctx, func(on db.Session) (err error) {
		found, err = s.recordStates(ctx, on, []dedup.ClaimID{id})
		return err
	})
	if err == nil && len(found) == 0 {
		err = store.ErrNoClaim
	}
	if err != nil {
		return store.RecordState{}, db.RepairError("find record", err)
	}
	return found[0], nil
}

// Each choice matches an index; see its definition. Only the latest terminal records are searched.
const (
	chosenConsumers = `SELECT id FROM oncebox.consumer WHERE $1 IN ('', name)`

	chooseUnresolved = `
SELECT record.claim_id
FROM ` + unsettled + ` AS record
WHERE record.consumer = ANY (ARRAY(` + chosenConsumers + ` AND NOT shadow))` + outcomeUnknown + `
ORDER BY record.created_at, record.claim_id
LIMIT $2`

	chooseProcessing = `
SELECT record.claim_id
FROM oncebox.idempotency_store AS record
WHERE record.status = 'PROCESSING' AND record.consumer = ANY (ARRAY(` + chosenConsumers + `))
ORDER BY record.locked_until, record.claim_id
LIMIT $2`

	chooseEnded = `
SELECT record.claim_id
FROM (
  SELECT claim_id, consumer, status, completed_at
  FROM oncebox.idempotency_store
  WHERE status <> 'PROCESSING'
  ORDER BY expires_at DESC
  LIMIT 100000
) AS record
WHERE record.status = $status AND record.consumer = ANY (ARRAY(` + chosenConsumers + `))
ORDER BY record.completed_at DESC, record.claim_id
LIMIT $2`
)

// ListRecords returns records; see [store.RecordLister].
func (s *Store) ListRecords(ctx context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	if err := which.Validate(); err != nil {
		return nil, fmt.Errorf("list records: %w", err)
	}
	return s.chosenRecords(ctx, limit, s.sql.choices[which.Which], which.Consumer, limit)
}

const calledRecords = `
SELECT DISTINCT claim_id
FROM oncebox.provider_key
WHERE claim_id > $1 AND provider = $2 AND ($3::timestamptz IS NULL OR first_at >= $3)
ORDER BY claim_id
LIMIT $4`

// ListCalled returns records for which a provider was called; see [store.RecordLister].
func (s *Store) ListCalled(ctx context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	since := pgtype.Timestamptz{Time: which.Since, Valid: !which.Since.IsZero()}
	return s.chosenRecords(ctx, limit, s.sql.called, db.UUIDOf(which.After), which.Provider, since, limit)
}

// chosenRecords reads the records whose claims a statement returns, in its order.
func (s *Store) chosenRecords(ctx context.Context, limit int, choice string, args ...any) (listed []store.RecordState, err error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list records: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	var ids []dedup.ClaimID
	err = s.db.Pipeline(ctx, db.InOrder, db.Call{SQL: choice, Args: args, Each: func(scan func(...any) error) error {
		var id pgtype.UUID
		err := scan(&id)
		ids = append(ids, id.Bytes)
		return err
	}})
	if err == nil && len(ids) > 0 {
		err = s.db.Query(ctx, func(on db.Session) (err error) {
			listed, err = s.recordStates(ctx, on, ids)
			return err
		})
	}
	return listed, db.Unavailable("list records", err)
}

// recordStates returns the records of claims, with their calls, in the order of the claims. Those
// that are gone are left out.
func (s *Store) recordStates(ctx context.Context, on db.Session, ids []dedup.ClaimID) ([]store.RecordState, error) {
	found := make(map[dedup.ClaimID]store.RecordState, len(ids))
	err := on.Rows(ctx, s.sql.states, []any{db.UUIDArray(ids)}, func(scan func(...any) error) error {
		one, err := scanRecordState(scan)
		found[one.ClaimID] = one
		return err
	})
	if err != nil {
		return nil, err
	}
	calls, err := s.callsOf(ctx, on, ids...)
	listed := make([]store.RecordState, 0, len(found))
	for _, id := range ids {
		if one, there := found[id]; there {
			one.Calls = calls[id]
			listed = append(listed, one)
		}
	}
	return listed, err
}

func scanRecordState(scan func(...any) error) (one store.RecordState, err error) {
	var id, saga pgtype.UUID
	var retention float64
	var row recordRow
	var reason string
	err = scan(&id, &one.Consumer.Name, &one.Consumer.Shadow, &retention,
		&one.CreatedAt, &one.Now, &row.status, &row.generation, &row.version, &row.lockedUntil,
		&row.released, &row.class, &row.completedAt, &row.expiresAt, &one.Attempts, &reason, &saga)
	if err != nil {
		return one, err
	}
	one.ClaimID, one.Saga, one.Consumer.Retention = id.Bytes, saga.Bytes, time.Duration(retention*float64(time.Second))
	one.Record = dedup.Record{
		Status: dedup.Status(row.status), Generation: row.generation, LockVersion: row.version,
		LockedUntil: db.OrZero(row.lockedUntil), Released: row.released, Failure: dedup.Class(row.class),
		CompletedAt: db.OrZero(row.completedAt), ExpiresAt: db.OrZero(row.expiresAt),
	}
	one.Reason, err = db.DecodeText(reason)
	return one, err
}

// lockRecordOf runs separately before the reads, whose snapshots must be taken after the lock.
const lockRecordOf = `SELECT FROM oncebox.idempotency_store WHERE claim_id = $1 FOR UPDATE`

// Hold locks a record until the transaction ends, and returns it with its calls; nil if there is none.
func Hold(ctx context.Context, s *Store, on db.Session, claim dedup.ClaimID) (held *store.HeldRecord, made []store.MadeCall, err error) {
	if _, err := on.Exec(ctx, s.sql.hold, []any{db.UUIDOf(claim)}); err != nil {
		return nil, nil, err
	}
	find := s.findCall(claim, "", &held)
	if err := on.Rows(ctx, find.SQL, find.Args, find.Each); err != nil || held == nil {
		return held, nil, err
	}
	calls, err := s.callsOf(ctx, on, claim)
	return held, calls[claim], err
}

// reissueRecord opens the next generation for the next delivery.
const reissueRecord = `
UPDATE oncebox.idempotency_store
SET locked_until = oncebox.clock(), holder = NULL, ended = true, released = true,` + nextGeneration + `
WHERE claim_id = $1 AND NOT ` + inProgress

// Reissue lets the intent of a terminal record run again.
func Reissue(ctx context.Context, s *Store, on db.Session, claim dedup.ClaimID) error {
	_, err := on.Exec(ctx, s.sql.reissue, []any{db.UUIDOf(claim)})
	return err
}

// StandingCalls read the records of many claims into held, and their provider calls into made. asked is from [db.UUIDArray].
func StandingCalls(s *Store, asked string, held map[dedup.ClaimID]*store.HeldRecord, made map[dedup.ClaimID][]store.MadeCall) (states, calls db.Call) {
	states = db.Call{SQL: s.sql.states, Args: []any{asked}, Each: func(scan func(...any) error) error {
		one, err := scanRecordState(scan)
		held[one.ClaimID] = &store.HeldRecord{Held: store.Held{Record: one.Record, Now: one.Now}, Attempts: one.Attempts, Reason: one.Reason}
		return err
	}}
	return states, db.Call{SQL: s.sql.calls, Args: []any{asked}, Each: collectCalls(made)}
}

const busiestScopes = `
SELECT consumer.name, busy.scope, busy.keys
FROM oncebox.idempotency_scope AS busy
JOIN oncebox.consumer ON consumer.id = busy.consumer AND NOT consumer.shadow
WHERE busy.minute > oncebox.clock() - interval '1 hour'
ORDER BY busy.keys DESC, consumer.name, busy.scope
LIMIT $1`

// BusiestScopes returns the scopes that use the most new keys; see [store.Watched].
func (s *Store) BusiestScopes(ctx context.Context, limit int) ([]store.BusyScope, error) {
	return db.List(ctx, s.db, "list scopes", limit, s.sql.scopes, []any{limit}, func(scan func(...any) error) (one store.BusyScope, err error) {
		err = scan(&one.Consumer, &one.Scope, &one.Keys)
		return one, err
	})
}
