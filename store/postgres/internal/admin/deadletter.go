package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// maxLetters bounds what one call reads: letters hold whole messages.
const maxLetters = 1000

// wholeLetter is what scanLetter scans; briefLetter leaves out what may be large.
const (
	wholeLetter = letterHead + `letter.metadata::text, letter.payload` + letterTail
	briefLetter = letterHead + `'{}', ''::bytea` + letterTail

	letterHead = `
SELECT letter.id, letter.claim_id, letter.class, letter.reason, letter.attempts, letter.topic, letter.message_id,
       `
	letterTail = `, letter.seen, letter.first_at, letter.last_at, consumer.name, consumer.shadow`
)

// askedLetter is the letter with the ID asked. While the table seems empty, the planner would as soon read all of an index
// that ends with the ID.
const askedLetter = `
CROSS JOIN LATERAL (
  SELECT own.ctid AS place, own.* FROM oncebox.dead_letter AS own` + db.ByIndex + ` WHERE id = ANY (ARRAY[asked]) ORDER BY id LIMIT 1
) AS letter`

const fromLetter = `
FROM (SELECT $1::uuid) AS one (asked)` + askedLetter

const listLetters = wholeLetter + `
FROM oncebox.consumer
CROSS JOIN LATERAL (SELECT * FROM oncebox.dead_letter WHERE dead_letter.consumer = consumer.id ORDER BY last_at DESC, id LIMIT $2) AS letter
WHERE consumer.name = $1
ORDER BY letter.last_at DESC, letter.id
LIMIT $2`

// Letters returns dead letters, newest first; see [store.DeadLetters].
func (s *Store) Letters(ctx context.Context, consumer string, limit int) ([]store.StoredLetter, error) {
	if limit < 1 || limit > maxLetters {
		return nil, fmt.Errorf("list dead letters: limit: %d is not from 1 to %d", limit, maxLetters)
	}
	var letters []store.StoredLetter
	err := s.db.Pipeline(ctx, db.InOrder, db.Call{SQL: s.sql.listLetters, Args: []any{consumer, limit}, Each: func(scan func(...any) error) error {
		letter, _, err := s.scanLetter(scan)
		letters = append(letters, letter)
		return cmp.Or(err, letter.Unreadable) // a caller may send it on
	}})
	return letters, db.RepairError("list dead letters", err)
}

// scanLetter also reports whether the letter is encrypted.
func (s *Store) scanLetter(scan func(...any) error) (letter store.StoredLetter, sealed bool, err error) {
	var id, claimID pgtype.UUID
	var class, metadata string
	err = scan(&id, &claimID, &class, &letter.Reason, &letter.Attempts, &letter.Topic, &letter.MessageID,
		&metadata, &letter.Payload, &letter.Seen, &letter.FirstAt, &letter.LastAt,
		&letter.Consumer.Name, &letter.Consumer.Shadow)
	if err != nil {
		return letter, false, err
	}
	letter.ID, letter.ClaimID, letter.Class = id.Bytes, claimID.Bytes, dedup.Class(class)
	var texts [3]error
	letter.Reason, texts[0] = db.DecodeText(letter.Reason)
	letter.Topic, texts[1] = db.DecodeText(letter.Topic)
	letter.MessageID, texts[2] = db.DecodeText(letter.MessageID)
	letter.Metadata, letter.Payload, err = s.db.OpenContent(seal.Letter(letter.ID), metadata, letter.Payload)
	if errors.Is(err, store.ErrUnreadable) {
		letter.Unreadable, err = err, nil
	}
	return letter, db.IsSealed(metadata), errors.Join(append(texts[:], err)...)
}

// findLetters takes a page of each consumer from an index, and reads the newest of these.
const findLetters = briefLetter + `
FROM (
  SELECT newest.id AS asked
  FROM oncebox.consumer
  CROSS JOIN LATERAL (
    SELECT id, last_at FROM oncebox.dead_letter WHERE dead_letter.consumer = consumer.id AND $filter ORDER BY $order last_at DESC, id LIMIT $2
  ) AS newest
  WHERE $1 = '' OR consumer.name = $1
  ORDER BY newest.last_at DESC, newest.id
  LIMIT $2
) AS page` + askedLetter + `
JOIN oncebox.consumer ON consumer.id = letter.consumer
ORDER BY letter.last_at DESC, letter.id`

// filterSettings have a page planned for its filters: a plan for any class takes each to be as common as the others.
const filterSettings = WatchSettings + `, set_config('plan_cache_mode', 'force_custom_plan', true)`

// ListLetters returns dead letters without their metadata and payload; see [store.Repairs].
func (s *Store) ListLetters(ctx context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	if limit < 1 || limit > maxLetters {
		return nil, fmt.Errorf("list dead letters: limit: %d is not from 1 to %d", limit, maxLetters)
	}
	only, topic := filter{args: []any{which.Consumer, limit}}, db.EncodeText(which.Topic)
	only.lead(!which.ClaimID.IsZero(), `claim_id`, `?`, db.UUIDOf(which.ClaimID))
	only.and(which.Class != "" && which.Topic != "", `class = ?`, string(which.Class)) // only an index's first range ends its scan
	only.lead(which.Class != "" && which.Topic == "", `class`, `?`, string(which.Class))
	only.lead(which.Topic != "", `left(topic, 255)`, `left(?, 255)`, topic)
	only.and(which.Topic != "", `topic = ?`, topic)
	only.and(!which.Before.IsZero(), `last_at <= ? AND (last_at < ? OR id > ?)`, which.Before, which.Before, db.UUIDOf(which.BeforeID))
	var letters []store.StoredLetter
	err := s.db.Pipeline(ctx, db.Call{SQL: filterSettings, Each: db.SkipRow}, db.Call{SQL: only.into(s.sql.repair.letters), Args: only.args, Each: func(scan func(...any) error) error {
		letter, _, err := s.scanLetter(scan)
		letter.Metadata, letter.Payload = nil, nil
		letters = append(letters, letter)
		return err
	}})
	return letters, db.Unavailable("list dead letters", err)
}

// agedLetter is a letter with the time since it was stored last, and up to when its consumer has forgotten claims.
type agedLetter struct {
	store.StoredLetter
	age       time.Duration
	forgotten time.Time
	sealed    bool
}

const letterTimes = `,
       extract(epoch FROM oncebox.clock() - letter.last_at)::float8, nullif(greatest(consumer.forgotten, consumer.distrusted), '-infinity'),
       extract(epoch FROM consumer.retention)::float8`

func (s *Store) scanAged(scan func(...any) error) (agedLetter, error) {
	var age, retention float64
	var forgotten *time.Time
	letter, sealed, err := s.scanLetter(func(into ...any) error { return scan(append(into, &age, &forgotten, &retention)...) })
	letter.Consumer.Retention = db.Duration(retention)
	return agedLetter{letter, db.Duration(age), db.OrZero(forgotten), sealed}, err
}

// findLetter is followed by lockingLetter if the letter is to be changed.
const findLetter = wholeLetter + letterTimes + fromLetter + `
JOIN oncebox.consumer ON consumer.id = letter.consumer`

const lockingLetter = `
FOR UPDATE OF letter`

// FindLetter returns a dead letter; see [store.Repairs].
func (s *Store) FindLetter(ctx context.Context, id [16]byte) (store.StoredLetter, error) {
	var letter agedLetter
	err := s.db.Query(ctx, func(on db.Session) (err error) {
		letter, err = s.findLetter(ctx, on, s.sql.repair.letter, id)
		return err
	})
	return letter.StoredLetter, db.RepairError("find dead letter", err)
}

func (s *Store) findLetter(ctx context.Context, on db.Session, sql string, id [16]byte) (letter agedLetter, err error) {
	err = store.ErrNoLetter
	readErr := on.Rows(ctx, sql, []any{db.UUIDOf(id)}, func(scan func(...any) error) error {
		letter, err = s.scanAged(scan)
		return err
	})
	return letter, cmp.Or(readErr, err)
}

// dropLetter removes a letter and writes the audit entry in one statement.
//
// Invariant: an earlier statement has locked the letter, so it stays in its place.
const dropLetter = `
WITH dropped AS (
  DELETE FROM oncebox.dead_letter WHERE ctid = (SELECT place` + fromLetter + `) RETURNING id, claim_id, consumer
)
INSERT INTO oncebox.claim_audit (at, claim_id, letter, consumer, verb, who, why)
SELECT oncebox.clock(), claim_id, id, consumer, $2, $3, $4
FROM dropped`

// DropLetter removes a letter; see [store.Repairs].
func (s *Store) DropLetter(ctx context.Context, order store.LetterOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("drop dead letter: %w", err)
	}
	return db.RepairError("drop dead letter", s.db.Transaction(ctx, func(on db.Session) error {
		if rules.Conditional(order) {
			letter, known, err := s.holdLetter(ctx, on, order.Letter)
			if err == nil {
				err = rules.MayDrop(order, letter.StoredLetter, known, false)
			}
			if err != nil {
				return err
			}
		} else if _, err := on.Exec(ctx, s.sql.repair.letterOf+lockingLetter, []any{db.UUIDOf(order.Letter)}); err != nil {
			return err
		}
		return s.dropLetter(ctx, on, order, store.VerbDrop)
	}))
}

func (s *Store) dropLetter(ctx context.Context, on db.Session, order store.LetterOrder, verb string) error {
	dropped, err := on.Exec(ctx, s.sql.repair.drop, []any{db.UUIDOf(order.Letter), verb, order.Who, order.Why})
	switch {
	case err != nil:
		return err
	case dropped == 0:
		return store.ErrNoLetter
	}
	return flow.Drop(ctx, s.flow, on, order.Letter)
}

const claimOfLetter = `SELECT claim_id` + fromLetter

// Redrive sends a letter's message again; see [store.Repairs].
func (s *Store) Redrive(ctx context.Context, order store.RedriveOrder) (kept time.Duration, err error) {
	if err := order.Validate(); err != nil {
		return 0, fmt.Errorf("redrive: %w", err)
	}
	err = s.db.Transaction(ctx, func(on db.Session) error {
		kept, err = s.redrive(ctx, on, order)
		return err
	})
	if err != nil {
		return 0, db.RepairError("redrive", err)
	}
	if !order.Dry {
		_ = s.outbox.Wake(ctx) // a relay that is not woken polls
	}
	return kept, nil
}

// holdLetter locks the claim, the record and then the letter, in the same order as dead-lettering does;
// another order could deadlock. A letter's claim never changes. It fails while the intent is in flight.
func (s *Store) holdLetter(ctx context.Context, on db.Session, id [16]byte) (letter agedLetter, known store.Standing, err error) {
	var claim pgtype.UUID
	err = on.Row(ctx, s.sql.repair.letterOf, []any{db.UUIDOf(id)}, &claim)
	if errors.Is(err, db.ErrNoRows) {
		err = store.ErrNoLetter
	}
	if err == nil {
		known, err = s.standing(ctx, on, claim.Bytes)
	}
	if err == nil {
		letter, err = s.findLetter(ctx, on, s.sql.repair.letter+lockingLetter, id)
	}
	known.Forgotten = letter.forgotten
	return letter, known, err
}

// resent is the letter's message as the outbox takes it, or [store.ErrMessage].
func (s *Store) resent(order store.RedriveOrder, letter agedLetter) (store.Message, error) {
	message, err := order.Message(letter.StoredLetter, letter.age)
	if err == nil {
		err = message.Validate(s.db.Largest)
	}
	return message, err
}

func (s *Store) redrive(ctx context.Context, on db.Session, order store.RedriveOrder) (time.Duration, error) {
	letter, known, err := s.holdLetter(ctx, on, order.Letter)
	if err != nil {
		return 0, err
	}
	if err := rules.MayRedrive(order, letter.StoredLetter, known, false); err != nil {
		return 0, err
	}
	route, err := flow.RouteOf(ctx, s.flow, on, letter.StoredLetter)
	if err != nil {
		return 0, err
	}
	if route.Open() && order.ToOwnTopic(letter.StoredLetter) {
		return 0, s.redriveDeferred(ctx, on, order, letter, known, route)
	}
	message, err := s.resent(order, letter)
	if err != nil || order.Dry {
		return message.Delay, err
	}
	if err := s.free(ctx, on, letter.ClaimID, known); err != nil {
		return 0, err
	}
	if err := s.outbox.Append(ctx, on, message, letter.sealed); err != nil {
		return 0, err
	}
	return message.Delay, s.dropLetter(ctx, on, order.LetterOrder, order.Verb())
}

// redriveDeferred gives a letter to its own consumer, without the broker.
func (s *Store) redriveDeferred(ctx context.Context, on db.Session, order store.RedriveOrder, letter agedLetter, known store.Standing, route flow.Route) error {
	if order.Dry {
		return nil
	}
	if err := s.free(ctx, on, letter.ClaimID, known); err != nil {
		return err
	}
	if err := flow.Redrive(ctx, s.flow, on, letter.StoredLetter, route, letter.sealed); err != nil {
		return err
	}
	return s.dropLetter(ctx, on, order.LetterOrder, order.Verb())
}

// standing locks an intent and returns its state.
func (s *Store) standing(ctx context.Context, on db.Session, claim dedup.ClaimID) (known store.Standing, err error) {
	if err := s.holdClaim(ctx, on, claim); err != nil || claim.IsZero() {
		return known, err
	}
	if known.Claim, err = s.findClaim(ctx, on, claim); err != nil {
		return known, err
	}
	known.Record, known.Calls, err = records.Hold(ctx, s.records, on, claim)
	return known, err
}

// free lets an intent run again.
func (s *Store) free(ctx context.Context, on db.Session, claim dedup.ClaimID, known store.Standing) error {
	if claim.IsZero() {
		return nil
	}
	if _, err := on.Exec(ctx, s.sql.repair.day[dayOf(claim)].free, []any{db.UUIDOf(claim)}); err != nil {
		return fmt.Errorf("free claim: %w", err)
	}
	if known.Record == nil {
		return nil
	}
	return records.Reissue(ctx, s.records, on, claim)
}
