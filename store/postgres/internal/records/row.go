package records

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// recordColumns are what recordRow scans.
const recordColumns = `
       record.status, record.fingerprint, record.generation, record.lock_version, record.locked_until, record.released,
       coalesce(record.failure_class, ''), record.completed_at, nullif(record.expires_at, 'infinity'),
       record.scope, record.attempts, record.last_error,
       coalesce(record.response_code, 0), record.response_header::text, record.response_body, record.response_sealed,
       record.response_omitted, record.response_digest, record.response_expires_at, oncebox.clock(),
       record.holder, record.status = 'PROCESSING' AND NOT record.ended`

// findRecord runs separately after an insert, whose snapshot would miss a record that it waited for.
// Like a claim, a terminal record is reported only once synchronous replicas have it; see awaitReplica
// in package postgres.
const findRecord = `
SELECT ` + recordColumns + `
FROM oncebox.idempotency_store AS record
WHERE record.claim_id = $1 AND ($2 = '' OR record.scope = $2)` + replicated

const replicated = `
  AND CASE WHEN record.status = 'PROCESSING' OR current_setting('synchronous_standby_names') = '' THEN true
      ELSE pg_logical_emit_message(true, 'oncebox', '') IS NOT NULL END`

func (s *Store) findCall(id dedup.ClaimID, scope string, into **store.HeldRecord) db.Call {
	return db.Call{SQL: s.sql.find, Args: []any{db.UUIDOf(id), scope}, Each: func(scan func(...any) error) error {
		var row recordRow
		if err := scan(row.columns()...); err != nil {
			return err
		}
		held, err := s.opened(id, &row)
		*into = held
		return err
	}}
}

// Encrypt replaces an answer with its encrypted form, if the store encrypts and its consumer has not.
func Encrypt(s *Store, id dedup.ClaimID, answer *store.Answer) (err error) {
	*answer, err = rules.Encrypted(s.db.Keys, id, *answer)
	return err
}

// opened returns a record with its answer decrypted.
func (s *Store) opened(id dedup.ClaimID, row *recordRow) (*store.HeldRecord, error) {
	held, err := row.held()
	if err == nil {
		held.Answer = rules.Decrypted(s.db.Keys, id, held.Answer)
	}
	return held, err
}

// recordRow is a row of idempotency_store.
type recordRow struct {
	status, class, scope, reason, omitted      string
	fingerprint, body, digest                  []byte
	generation, attempts, code                 int
	version                                    int64
	released, sealed, silent                   bool
	holder                                     pgtype.UUID
	header                                     *string
	lockedUntil, completedAt, expiresAt, until *time.Time
	now                                        time.Time
}

func (r *recordRow) columns() []any {
	return []any{
		&r.status, &r.fingerprint, &r.generation, &r.version, &r.lockedUntil, &r.released,
		&r.class, &r.completedAt, &r.expiresAt,
		&r.scope, &r.attempts, &r.reason,
		&r.code, &r.header, &r.body, &r.sealed,
		&r.omitted, &r.digest, &r.until, &r.now,
		&r.holder, &r.silent,
	}
}

func (r *recordRow) held() (*store.HeldRecord, error) {
	fingerprint, err := dedup.FingerprintFrom(r.fingerprint)
	if err != nil {
		return nil, err
	}
	reason, err := db.DecodeText(r.reason)
	if err != nil {
		return nil, err
	}
	answer, err := r.answer()
	if err != nil {
		return nil, err
	}
	return &store.HeldRecord{
		Held: store.Held{Now: r.now, Record: dedup.Record{
			Status: dedup.Status(r.status), Fingerprint: fingerprint, Generation: r.generation, LockVersion: r.version,
			LockedUntil: db.OrZero(r.lockedUntil), Released: r.released, Failure: dedup.Class(r.class),
			CompletedAt: db.OrZero(r.completedAt), ExpiresAt: db.OrZero(r.expiresAt),
		}},
		Scope: r.scope, Attempts: r.attempts, Reason: reason, Answer: answer, Holder: r.holder.Bytes, Silent: r.silent,
	}, nil
}

func (r *recordRow) answer() (store.Answer, error) {
	answer := store.Answer{Code: r.code, Omitted: store.Omission(r.omitted), Digest: r.digest}
	if answer.Omitted == "" && r.until != nil && !r.until.After(r.now) {
		answer.Omitted = store.OmittedAge
	}
	if answer.Omitted != "" {
		return answer, nil
	}
	answer.Body, answer.Sealed = r.body, r.sealed
	if r.header == nil {
		return answer, nil
	}
	var err error
	answer.Header, err = decodeHeader(*r.header)
	return answer, err
}

// encodeHeader writes a JSON object of lists; nil for an empty header.
func encodeHeader(header map[string][]string) any {
	if len(header) == 0 {
		return nil
	}
	changes, plain := func(text string) bool { return db.EncodeText(text) != text }, true
	for name, values := range header {
		plain = plain && values != nil && !changes(name) && !slices.ContainsFunc(values, changes)
	}
	if plain {
		return db.EncodeObject(header)
	}
	safe := make(map[string][]string, len(header))
	for name, values := range header {
		texts := make([]string, len(values))
		for i, value := range values {
			texts[i] = db.EncodeText(value)
		}
		safe[db.EncodeText(name)] = texts
	}
	return db.EncodeObject(safe)
}

func decodeHeader(encoded string) (map[string][]string, error) {
	var safe map[string][]string
	if err := json.Unmarshal([]byte(encoded), &safe); err != nil {
		return nil, fmt.Errorf("read header: %w", err)
	}
	header := make(map[string][]string, len(safe))
	for name, values := range safe {
		name, err := db.DecodeText(name)
		if err != nil {
			return nil, err
		}
		for i := range values {
			if values[i], err = db.DecodeText(values[i]); err != nil {
				return nil, err
			}
		}
		header[name] = values
	}
	return header, nil
}
