package records

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// settleMany is settleRecord for successes. It waits for no row: one that is locked or has just changed is left out.
//
// Invariant: the search does not name the status, which completed_at implies. It could then be planned to read
// idempotency_store_orphaned as a whole.
const settleMany = `
UPDATE oncebox.idempotency_store AS record
SET status = 'COMPLETED', failure_class = NULL, last_error = asked.reason, locked_until = NULL, released = false,
    completed_at = oncebox.clock(), expires_at = oncebox.clock() + make_interval(secs => asked.retention),
    response_code = nullif(asked.code, 0), response_header = nullif(asked.header, '')::jsonb, response_body = asked.body,
    response_sealed = asked.sealed, response_omitted = asked.omitted, response_digest = asked.digest,
    response_expires_at = oncebox.clock() + make_interval(secs => nullif(asked.kept, -1))
FROM unnest($1::uuid[], $2::bigint[], $3::text[], $4::float8[], $5::bigint[], $6::text[], $7::bytea[], $8::boolean[], $9::text[],
            $10::bytea[], $11::float8[])
  AS asked (claim_id, lock_version, reason, retention, code, header, body, sealed, omitted, digest, kept)
CROSS JOIN LATERAL (
  SELECT ctid
  FROM oncebox.idempotency_store
  WHERE claim_id = asked.claim_id AND lock_version = asked.lock_version AND completed_at IS NULL
  FOR NO KEY UPDATE SKIP LOCKED
) AS owned
WHERE record.ctid = owned.ctid
RETURNING record.claim_id`

// maxSharedBody keeps a large answer from delaying the small ones of a group.
const maxSharedBody = 16 << 10

// Plain reports whether an ending is a success with a small answer, which changes nothing but its record.
func Plain(ending store.Ending) bool {
	return ending.Class == "" && ending.Letter == nil && ending.Who == "" && ending.Entity == [16]byte{} &&
		len(ending.Answer.Body) <= maxSharedBody && db.EncodeText(string(ending.Answer.Omitted)) == string(ending.Answer.Omitted)
}

// settling is a call of Settle. It shares no memory with the caller, who may leave before the group is sent.
type settling struct {
	id              dedup.ClaimID
	version         int64
	reason, header  string
	retention, kept float64      // seconds; kept is -1 if the answer is kept as long as the record
	answer          store.Answer // without its header

	settled bool
}

func newSettling(lease store.RecordLease, ending store.Ending) *settling {
	answer := storedAnswer(ending.Answer)
	t := &settling{id: lease.ClaimID, version: lease.LockVersion, reason: reasonText(ending.Reason), retention: db.Seconds(lease.Consumer.Retention), kept: -1}
	if ending.AnswerKept > 0 {
		t.kept = db.Seconds(ending.AnswerKept)
	}
	t.header, _ = encodeHeader(answer.Header).(string)
	answer.Header, answer.Body, answer.Digest = nil, bytes.Clone(answer.Body), bytes.Clone(answer.Digest)
	t.answer = answer
	return t
}

// Settle makes a record terminal with an ending that is [Plain]. On pgx concurrent callers share a round trip.
func Settle(ctx context.Context, s *Store, lease store.RecordLease, ending store.Ending) error {
	if err := ending.Validate(lease.Consumer); err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	shared, owned := newSettling(lease, ending), true
	err := s.settlers.Do(ctx, s.db, db.Errand[settling]{
		Item: shared, Together: s.settleTogether, Served: func() bool { return shared.settled },
		Alone: func() error {
			call := s.settleCall(lease, ending)
			owned, call.Each = false, db.NoteRow(&owned)
			return s.db.Pipeline(ctx, call)
		},
	})
	if err == nil && !owned {
		return fmt.Errorf("settle: %w", dedup.ErrLeaseLost)
	}
	return db.Unavailable("settle", err)
}

// settleTogether returns the calls of a group. Of several callers with one claim it serves the first.
func (s *Store) settleTogether(all []*settling) []db.Call {
	all, byID := distinct(all, func(t *settling) dedup.ClaimID { return t.id })
	var id pgtype.UUID
	note := func(scan func(...any) error) error {
		if err := scan(&id); err != nil {
			return err
		}
		byID[id.Bytes].settled = true
		return nil
	}
	return []db.Call{{SQL: groupSettings}, {SQL: s.sql.settleMany, Each: note, Args: []any{
		column(all, func(t *settling) pgtype.UUID { return db.UUIDOf(t.id) }),
		column(all, func(t *settling) int64 { return t.version }),
		column(all, func(t *settling) string { return t.reason }),
		column(all, func(t *settling) float64 { return t.retention }),
		column(all, func(t *settling) int64 { return int64(t.answer.Code) }),
		column(all, func(t *settling) string { return t.header }),
		column(all, func(t *settling) []byte { return t.answer.Body }),
		column(all, func(t *settling) bool { return t.answer.Sealed }),
		column(all, func(t *settling) string { return string(t.answer.Omitted) }),
		column(all, func(t *settling) []byte { return t.answer.Digest }),
		column(all, func(t *settling) float64 { return t.kept }),
	}}}
}
