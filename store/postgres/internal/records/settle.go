package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// settleRecord ends an intent, and limits how long its transaction may be left idle.
const settleRecord = `
UPDATE oncebox.idempotency_store
SET status = CASE WHEN $3 = '' THEN 'COMPLETED' ELSE 'FAILED' END, failure_class = nullif($3, ''), last_error = $4,
    locked_until = NULL, released = false, completed_at = oncebox.clock(), expires_at = oncebox.clock() + make_interval(secs => $5),
    response_code = nullif($6::integer, 0), response_header = $7::jsonb, response_body = $8, response_sealed = $9,
    response_omitted = $10, response_digest = $11, response_expires_at = oncebox.clock() + make_interval(secs => $12)
WHERE claim_id = $1 AND lock_version = $2 AND ` + inProgress + ` AND ` + db.Durable + `
RETURNING set_config('idle_in_transaction_session_timeout', coalesce($13, current_setting('idle_in_transaction_session_timeout')), true)`

// SettleCall makes a record terminal. It returns a row if the lease was still held.
func SettleCall(s *Store, lease store.RecordLease, ending store.Ending) (db.Call, error) {
	if err := ending.Validate(lease.Consumer); err != nil {
		return db.Call{}, fmt.Errorf("settle: %w", err)
	}
	return s.settleCall(lease, ending), nil
}

func (s *Store) settleCall(lease store.RecordLease, ending store.Ending) db.Call {
	args := []any{db.UUIDOf(lease.ClaimID), lease.LockVersion, string(ending.Class), reasonText(ending.Reason), db.Seconds(lease.Consumer.Retention)}
	return db.Call{SQL: s.sql.settle, Args: append(append(args, answerArgs(ending)...), db.Limit(lease.IdleTimeout))}
}

// answerArgs are an answer as columns, with how long it is kept.
func answerArgs(ending store.Ending) []any {
	answer := storedAnswer(ending.Answer)
	var kept any
	if ending.AnswerKept > 0 {
		kept = db.Seconds(ending.AnswerKept)
	}
	return []any{
		answer.Code, encodeHeader(answer.Header), answer.Body, answer.Sealed, string(answer.Omitted), answer.Digest, kept,
	}
}

// storedAnswer drops what an answer says is omitted.
func storedAnswer(answer store.Answer) store.Answer {
	if answer.Omitted != "" {
		answer.Header, answer.Body, answer.Sealed = nil, nil, false
	}
	return answer
}

// outcomeUnknown selects the records that operators and reconcilers may change: those whose lease
// expired at least $grace ago, and those that failed with an unknown outcome.
const outcomeUnknown = `
  AND (record.status = 'PROCESSING' AND NOT record.released AND record.locked_until <= oncebox.clock() - make_interval(secs => $grace)
       OR record.failure_class = 'indeterminate')`

// unsettled are the records among which those are, each kind by its index.
const unsettled = `(
  SELECT * FROM oncebox.idempotency_store WHERE status = 'PROCESSING' AND locked_until <= (SELECT oncebox.clock())
  UNION ALL
  SELECT * FROM oncebox.idempotency_store WHERE failure_class = 'indeterminate'
  OFFSET 0
)`

const namedConsumer = ` FROM oncebox.consumer WHERE name = $1 AND NOT shadow`

const unresolvedRecords = `
SELECT record.claim_id, record.idempotency_key, (SELECT ` + db.OwnNamespace + namedConsumer + `), ` + recordColumns + `
FROM ` + unsettled + ` AS record
WHERE record.consumer = (SELECT id` + namedConsumer + `)` + outcomeUnknown + `
ORDER BY record.created_at, record.claim_id
LIMIT $3
OFFSET $4`

// Unresolved returns records whose outcome is unknown; see [store.Resolver].
func (s *Store) Unresolved(ctx context.Context, consumer string, grace time.Duration, skip, limit int) ([]store.Unresolved, error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list unresolved records: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	if grace < 0 || skip < 0 {
		return nil, fmt.Errorf("list unresolved records: grace, skip: %v, %d: one is negative", grace, skip)
	}
	var listed []store.Unresolved
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.unresolved, []any{consumer, db.Seconds(grace), limit, skip}, func(scan func(...any) error) error {
			var id pgtype.UUID
			var key, namespace string
			var row recordRow
			if err := scan(append([]any{&id, &key, &namespace}, row.columns()...)...); err != nil {
				return err
			}
			held, err := s.opened(id.Bytes, &row)
			if err != nil {
				return err
			}
			listed = append(listed, store.Unresolved{HeldRecord: *held, ClaimID: id.Bytes, Key: dedup.Key{Scope: held.Scope, ID: key}, Namespace: namespace})
			return nil
		})
	})
	if err != nil {
		return nil, db.Unavailable("list unresolved records", err)
	}
	for i := range listed {
		if listed[i].Calls, err = s.Calls(ctx, listed[i].ClaimID); err != nil {
			return nil, err
		}
	}
	return listed, nil
}

// resolveRecord changes a record and writes the audit entry in one statement. It increments the version
// to fence an owner that resumes. A reopened record's dismissible calls are marked as rejected, or their expired
// windows could refuse the new run. A repeated record's calls are unchanged.
const resolveRecord = `
WITH resolved AS (
  UPDATE oncebox.idempotency_store AS record
  SET lock_version = lock_version + 1,
      status = CASE $3 WHEN 'complete' THEN 'COMPLETED' WHEN 'fail' THEN 'FAILED' ELSE 'PROCESSING' END,
      failure_class = CASE $3 WHEN 'fail' THEN 'permanent' END,
      ended = true, released = $3 IN ('reopen', 'repeat'),
      attempts = CASE WHEN $3 IN ('reopen', 'repeat') THEN 0 ELSE attempts END,
      last_error = CASE $3 WHEN 'repeat' THEN '` + store.Repeated + `' ELSE replace(last_error, '` + store.Repeated + `', '') END,
      began_at = CASE $3 WHEN 'reopen' THEN oncebox.clock() ELSE began_at END,
      locked_until = CASE WHEN $3 IN ('reopen', 'repeat') THEN oncebox.clock() END,
      completed_at = CASE WHEN $3 IN ('complete', 'fail') THEN oncebox.clock() END,
      expires_at = CASE WHEN $3 IN ('complete', 'fail') THEN oncebox.clock() + make_interval(secs => $6) ELSE 'infinity' END,
      response_code = nullif($7::integer, 0), response_header = $8::jsonb, response_body = $9, response_sealed = $10,
      response_omitted = $11, response_digest = $12, response_expires_at = oncebox.clock() + make_interval(secs => $13)
  WHERE record.claim_id = $1 AND record.lock_version = $2` + outcomeUnknown + `
  RETURNING record.claim_id, record.generation
), undone AS (
  UPDATE oncebox.provider_key AS made
  SET pending = 0, known = 'rejected'
  FROM resolved
  WHERE $3 = 'reopen' AND made.claim_id = $1 AND made.generation = resolved.generation` + dismissible + `
)
INSERT INTO oncebox.idempotency_audit (at, claim_id, verb, who, why)
SELECT oncebox.clock(), claim_id, $3, $4, $5
FROM resolved
RETURNING id`

// ResolveCall changes a record whose outcome was unknown. It returns a row if the record was still as it was seen.
func ResolveCall(s *Store, r store.Resolution) db.Call {
	args := append([]any{db.UUIDOf(r.ClaimID), r.Seen, string(r.Verb), r.Who, r.Why, db.Seconds(r.Retention)},
		answerArgs(store.Ending{Answer: r.Answer})...)
	return db.Call{SQL: s.sql.resolve, Args: args}
}

// noteResolution writes the audit entry for an owner that has determined its record's outcome.
const noteResolution = `
INSERT INTO oncebox.idempotency_audit (at, claim_id, verb, who, why)
SELECT oncebox.clock(), claim_id, $3, $4, $5
FROM oncebox.idempotency_store
WHERE claim_id = $1 AND lock_version = $2`

// NoteCall writes the audit entry for an owner that has determined its record's outcome.
func NoteCall(s *Store, lease store.RecordLease, verb store.Verb, who, why string) db.Call {
	return db.Call{SQL: s.sql.note, Args: []any{db.UUIDOf(lease.ClaimID), lease.LockVersion, string(verb), who, why}}
}

const listResolutions = `
SELECT at, claim_id, verb, who, why
FROM oncebox.idempotency_audit
ORDER BY id DESC
LIMIT $1`

// Resolutions returns the latest resolutions of unknown outcomes; see [store.Resolver].
func (s *Store) Resolutions(ctx context.Context, limit int) ([]store.ResolvedEntry, error) {
	return db.List(ctx, s.db, "list resolutions", limit, s.sql.resolutions, []any{limit}, func(scan func(...any) error) (e store.ResolvedEntry, err error) {
		var id pgtype.UUID
		err = scan(&e.At, &id, &e.Verb, &e.Who, &e.Why)
		e.ClaimID = id.Bytes
		return e, err
	})
}

const recordNamespace = `
SELECT ` + db.OwnNamespace + `
FROM oncebox.idempotency_store AS record
JOIN oncebox.consumer ON consumer.id = record.consumer
WHERE record.claim_id = $1`

// Namespace returns the namespace of a record's consumer. It is empty if there is no such record.
func Namespace(ctx context.Context, s *Store, id dedup.ClaimID) (namespace string, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, s.sql.namespace, []any{db.UUIDOf(id)}, &namespace)
	})
	if errors.Is(err, db.ErrNoRows) {
		return "", nil
	}
	return namespace, err
}
