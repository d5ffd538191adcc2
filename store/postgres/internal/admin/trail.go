package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// trails are the four tables in which changes are recorded, each with the columns of an entry.
var trails = []string{`
SELECT at, 'c' || lpad(id::text, 19, '0'), CASE WHEN letter IS NULL THEN 'claim' ELSE 'letter' END, consumer,
       claim_id, letter, 0::bigint, split_part(verb, chr(9), 1), who, why, split_part(verb, chr(9), 2)
FROM oncebox.claim_audit`, `
SELECT at, 'r' || lpad(id::text, 19, '0'), 'record'::text, (SELECT consumer FROM oncebox.idempotency_store WHERE claim_id = audit.claim_id),
       claim_id, NULL::uuid, 0::bigint, verb, who, why, ''::text
FROM oncebox.idempotency_audit AS audit`, `
SELECT at, 's' || saga_id || lpad(version::text, 19, '0'), 'saga'::text, (SELECT consumer FROM oncebox.saga WHERE id = log.saga_id),
       saga_id, NULL::uuid, 0::bigint, event, who, why, step
FROM oncebox.saga_log AS log
WHERE who <> ''`, `
SELECT at, 'o' || lpad(id::text, 19, '0'), CASE verb WHEN 'erase' THEN 'erasure' ELSE 'outbox' END, NULL::smallint,
       NULL::uuid, NULL::uuid, coalesce(parked, 0), verb, who, why, CASE verb WHEN 'erase' THEN detail ELSE topic END
FROM oncebox.outbox_audit`,
}

// listTrail takes a page of each table, and of these the newest.
func listTrail(trails []string) string {
	const page = `
ORDER BY $order at DESC, id COLLATE "C" DESC
LIMIT $1`
	parts := make([]string, len(trails))
	for i, one := range trails {
		parts[i] = `(SELECT * FROM (` + one + `) AS entry (at, id, about, consumer, claim, letter, number, verb, who, why, detail) WHERE $filter` + page + `)`
	}
	return `
SELECT at, id, about, coalesce((SELECT name FROM oncebox.consumer WHERE id = entry.consumer), ''), claim, letter, number, verb, who, why, detail
FROM (` + strings.Join(parts, "\nUNION ALL\n") + `) AS entry` + page
}

// ofConsumer is a condition for a filter.
const ofConsumer = `consumer IN (SELECT id FROM oncebox.consumer WHERE name = ?)`

// Trail returns entries of the audit trail, newest first; see [store.Auditing].
func (s *Store) Trail(ctx context.Context, which store.TrailQuery, limit int) (entries []store.TrailEntry, err error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list trail: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	only := filter{args: []any{limit}}
	only.and(which.About != "", `about = ?`, string(which.About))
	only.lead(!which.ClaimID.IsZero(), `claim`, `?`, db.UUIDOf(which.ClaimID))
	only.and(which.Consumer != "", s.sql.repair.ofConsumer, which.Consumer)
	only.and(which.Who != "", `who = ?`, which.Who)
	only.and(!which.Before.IsZero(), `at <= ? AND (at < ? OR id COLLATE "C" < ?)`, which.Before, which.Before, which.BeforeID)
	list := s.sql.repair.trail
	if which.About == store.AboutClaim || which.About == store.AboutLetter { // a consumer's role may read only their table
		list = s.sql.repair.claimTrail
	}
	err = s.db.Pipeline(ctx, db.Call{SQL: WatchSettings, Each: db.SkipRow}, db.Call{SQL: only.into(list), Args: only.args, Each: func(scan func(...any) error) error {
		var e store.TrailEntry
		var claim, letter pgtype.UUID
		err := scan(&e.At, &e.ID, (*string)(&e.About), &e.Consumer, &claim, &letter, &e.Number, &e.Verb, &e.Who, &e.Why, &e.Detail)
		e.ClaimID, e.Letter = claim.Bytes, letter.Bytes
		entries = append(entries, e)
		return err
	}})
	return entries, db.Unanswered("list trail", err)
}

const noteReveal = `
INSERT INTO oncebox.claim_audit (at, claim_id, letter, consumer, verb, who, why)
SELECT oncebox.clock(), $2, $3, id, $4, $5, $6
FROM oncebox.consumer
WHERE name = $1
ORDER BY shadow
LIMIT 1`

// NoteReveal records in the audit trail that data was shown to an operator; see [store.Auditing].
func (s *Store) NoteReveal(ctx context.Context, reveal store.Reveal) error {
	if err := (store.Order{Who: reveal.Who, Why: reveal.Why}).Validate(); err != nil {
		return fmt.Errorf("note reveal: %w", err)
	}
	orNull := func(id [16]byte) pgtype.UUID { return pgtype.UUID{Bytes: id, Valid: id != [16]byte{}} }
	var noted int64
	err := s.db.Transaction(ctx, func(on db.Session) (err error) {
		noted, err = on.Exec(ctx, s.sql.repair.reveal, []any{reveal.Consumer, orNull(reveal.ClaimID), orNull(reveal.Letter), store.VerbReveal, reveal.Who, reveal.Why})
		return err
	})
	if err == nil && noted == 0 {
		return fmt.Errorf("note reveal: %w", store.ErrNoConsumer)
	}
	return db.Unavailable("note reveal", err)
}
