package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// outcomeUnknown selects the records that operators and reconcilers may change: those whose lease
// expired at least $grace ago, and those that failed with an unknown outcome.
const outcomeUnknown = `
  AND (record.status = 'PROCESSING' AND NOT record.released AND record.locked_until <= oncebox.clock() - make_interval(secs => $grace)
       OR record.failure_class = 'indeterminate')`

const unresolvedRecords = `
SELECT record.claim_id, record.idempotency_key, ` + db.OwnNamespace + `, ` + recordColumns + `
FROM oncebox.idempotency_store AS record
JOIN oncebox.consumer ON consumer.id = record.consumer AND consumer.name = $1 AND NOT consumer.shadow
WHERE true` + outcomeUnknown + `
ORDER BY record.created_at, record.claim_id
LIMIT $3
OFFSET $4`

// Unresolved returns records whose outcome is unknown; see [store.Resolver].
func (s *recordStore) Unresolved(ctx context.Context, consumer string, grace time.Duration, skip, limit int) ([]store.Unresolved, error) {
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
			held, err := row.held()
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
// to fence an owner that resumes. A reopened record's calls are marked as rejected, or their expired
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
  WHERE $3 = 'reopen' AND made.claim_id = resolved.claim_id AND made.generation = resolved.generation
)
INSERT INTO oncebox.idempotency_audit (at, claim_id, verb, who, why)
SELECT oncebox.clock(), claim_id, $3, $4, $5
FROM resolved
RETURNING id`

// resolveCall changes a record whose outcome was unknown. It returns a row if the record was still as it was seen.
func resolveCall(s *recordStore, r store.Resolution) db.Call {
	args := append([]any{db.UUIDOf(r.ClaimID), r.Seen, string(r.Verb), r.Who, r.Why, db.Seconds(r.Retention)},
		answerArgs(store.Ending{Answer: r.Answer})...)
	return db.Call{SQL: s.sql.resolve, Args: args}
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *Store) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return s.resolve(ctx, r, write, s.openChange)
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *SQLStore) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return s.resolve(ctx, r, write, s.openChange)
}

func (l *ledger) resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error, open opener) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	if r.Verb == store.ResolveRepeated {
		if err := store.CheckRepeat(ctx, l, r); err != nil {
			return fmt.Errorf("resolve record: %w", err)
		}
	}
	messages := dedup.GenerationID(r.ClaimID, r.Generation)
	if write != nil {
		namespace, err := namespaceOfRecord(ctx, &l.recordPart, r.ClaimID)
		if err != nil {
			return db.Unavailable("resolve record", err)
		}
		messages = dedup.NamespacedID(messages, namespace)
	}
	return l.changeWith(ctx, "resolve record", resolveCall(&l.recordPart, r), messages, open, write)
}

// noteResolution writes the audit entry for an owner that has determined its record's outcome.
const noteResolution = `
INSERT INTO oncebox.idempotency_audit (at, claim_id, verb, who, why)
SELECT oncebox.clock(), claim_id, $3, $4, $5
FROM oncebox.idempotency_store
WHERE claim_id = $1 AND lock_version = $2`

// noteCall writes the audit entry for an owner that has determined its record's outcome.
func noteCall(s *recordStore, lease store.RecordLease, verb store.Verb, who, why string) db.Call {
	return db.Call{SQL: s.sql.note, Args: []any{db.UUIDOf(lease.ClaimID), lease.LockVersion, string(verb), who, why}}
}

const listResolutions = `
SELECT at, claim_id, verb, who, why
FROM oncebox.idempotency_audit
ORDER BY id DESC
LIMIT $1`

// Resolutions returns the latest resolutions of unknown outcomes; see [store.Resolver].
func (s *recordStore) Resolutions(ctx context.Context, limit int) ([]store.ResolvedEntry, error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list resolutions: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	var entries []store.ResolvedEntry
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.resolutions, []any{limit}, func(scan func(...any) error) error {
			var e store.ResolvedEntry
			var id pgtype.UUID
			err := scan(&e.At, &id, &e.Verb, &e.Who, &e.Why)
			e.ClaimID = id.Bytes
			entries = append(entries, e)
			return err
		})
	})
	return entries, db.Unavailable("list resolutions", err)
}
