package admin

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// RepairPatience limits how long an operator waits for a running handler, and how long deliveries find
// the intent in flight if the operator's program freezes.
const RepairPatience = `
SELECT set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '10s', true)`

// findClaim looks beside the ring, and where a claim with a stable time would be in it.
const findClaim = `
SELECT consumer.name, claim.at, claim.failed, claim.timed,
       EXISTS (SELECT FROM oncebox.inbox_attempt WHERE claim_id = $1 AND class = 'forestalled')
FROM (
  SELECT consumer, at, failed, false AS timed FROM oncebox.inbox WHERE claim_id = $1
  UNION ALL
  SELECT consumer, at, failed, true FROM oncebox.inbox_ring WHERE claim_id = $1
) AS claim
JOIN oncebox.consumer ON consumer.id = claim.consumer`

// FindClaim returns a claim of the transactional path; see [store.Repairs].
func (s *Store) FindClaim(ctx context.Context, id dedup.ClaimID) (found store.FoundClaim, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		claim, err := s.findClaim(ctx, on, id)
		if err == nil && claim == nil {
			return store.ErrNoClaim
		}
		if claim != nil {
			found = *claim
		}
		return err
	})
	return found, db.RepairError("find claim", err)
}

// findClaim returns nil when there is none.
func (s *Store) findClaim(ctx context.Context, on db.Session, id dedup.ClaimID) (*store.FoundClaim, error) {
	found := store.FoundClaim{ClaimID: id}
	err := on.Row(ctx, s.sql.repair.day[dayOf(id)].find, []any{db.UUIDOf(id)}, &found.Consumer, &found.At, &found.Failed, &found.Timed, &found.Undone)
	if errors.Is(err, db.ErrNoRows) {
		return nil, nil
	}
	return &found, err
}

// dayOf returns the ring table of a claim whose key has a stable time, which is the prefix of its ID.
func dayOf(id dedup.ClaimID) int {
	var ms [8]byte
	copy(ms[2:], id[:6])
	return db.RingDay(time.UnixMilli(int64(binary.BigEndian.Uint64(ms[:]))))
}

// freeClaim removes a claim, with the count of its failed runs.
const freeClaim = `
WITH beside AS (
  DELETE FROM oncebox.inbox WHERE claim_id = $1 RETURNING consumer
), timed AS (
  DELETE FROM oncebox.inbox_ring WHERE claim_id = $1 RETURNING consumer
), runs AS (
  DELETE FROM oncebox.inbox_attempt WHERE claim_id = $1
)
SELECT consumer FROM beside
UNION ALL
SELECT consumer FROM timed`

// letterStands checks for a dead letter that the claim is kept for. A key_reused letter does not own the claim.
const letterStands = `SELECT EXISTS (SELECT FROM oncebox.dead_letter WHERE claim_id = $1 AND class <> 'key_reused')`

const noteForget = `
INSERT INTO oncebox.claim_audit (at, claim_id, consumer, verb, who, why)
VALUES (oncebox.clock(), $1, $2, $3, $4, $5)`

// ForgetClaim removes a claim; see [store.Repairs].
func (s *Store) ForgetClaim(ctx context.Context, order store.ClaimOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("forget claim: %w", err)
	}
	return db.RepairError("forget claim", s.db.Transaction(ctx, func(on db.Session) error {
		if err := s.holdClaim(ctx, on, order.ClaimID); err != nil {
			return err
		}
		var stands bool
		if err := on.Row(ctx, s.sql.repair.standing, []any{db.UUIDOf(order.ClaimID)}, &stands); err != nil {
			return err
		}
		found, err := s.findClaim(ctx, on, order.ClaimID)
		if err == nil {
			err = rules.MayForget(found, false, stands) // holdClaim has refused one in flight
		}
		if err != nil {
			return err
		}
		var consumer int16
		err = on.Row(ctx, s.sql.repair.day[dayOf(order.ClaimID)].free, []any{db.UUIDOf(order.ClaimID)}, &consumer)
		if errors.Is(err, db.ErrNoRows) {
			return store.ErrNoClaim
		}
		if err != nil {
			return err
		}
		_, err = on.Exec(ctx, s.sql.repair.noteForget, []any{db.UUIDOf(order.ClaimID), consumer, store.VerbForget, order.Who, order.Why})
		return err
	}))
}

const lockClaim = `SELECT pg_advisory_xact_lock($1)`

// holdClaim locks an intent until the transaction ends. Deliveries find it in flight, and don't wait.
//
// Invariant: this lock is taken before all others, as it is when claiming.
func (s *Store) holdClaim(ctx context.Context, on db.Session, id dedup.ClaimID) error {
	_, err := on.Exec(ctx, s.sql.repair.patience, nil)
	if err == nil && !id.IsZero() {
		_, err = on.Exec(ctx, lockClaim, []any{id.LockKey(s.db.Schema)})
	}
	return err
}

const listRepairs = `
SELECT audit.at, consumer.name, audit.claim_id, audit.letter, split_part(audit.verb, chr(9), 1), audit.who, audit.why
FROM oncebox.claim_audit AS audit
JOIN oncebox.consumer ON consumer.id = audit.consumer
ORDER BY audit.id DESC
LIMIT $1`

// Repaired returns operators' latest changes to claims and dead letters; see [store.Repairs].
func (s *Store) Repaired(ctx context.Context, limit int) ([]store.RepairEntry, error) {
	return db.List(ctx, s.db, "list repairs", limit, s.sql.repair.log, []any{limit}, func(scan func(...any) error) (e store.RepairEntry, err error) {
		var claim, letter pgtype.UUID
		err = scan(&e.At, &e.Consumer, &claim, &letter, &e.Verb, &e.Who, &e.Why)
		e.ClaimID, e.Letter = claim.Bytes, letter.Bytes
		return e, err
	})
}

// distrustClaims leaves forgotten alone: a sweeper deletes what is older than that.
const distrustClaims = `
WITH distrusted AS (
  UPDATE oncebox.consumer
  SET distrusted = greatest(distrusted, least(coalesce($2::timestamptz, oncebox.clock()), oncebox.clock()) + make_interval(secs => $5))
  WHERE name = $1 AND NOT shadow
  RETURNING id
)
INSERT INTO oncebox.claim_audit (at, consumer, verb, who, why)
SELECT oncebox.clock(), id, 'distrust', $3, $4
FROM distrusted
RETURNING id`

// registerLost adds a consumer without a retention, which its first process raises. The column's default reads the setting.
const registerLost = `
INSERT INTO oncebox.consumer (name, shadow, retention)
SELECT $1::text, false, interval '0'
FROM set_config('oncebox_new.namespace', coalesce((SELECT ` + db.OwnNamespace + ` FROM oncebox.consumer ORDER BY id DESC LIMIT 1), ` + db.DatabaseNamespace + `), true)
ON CONFLICT DO NOTHING`

// Distrust records that a consumer's claims may be missing; see [store.Repairs].
func (s *Store) Distrust(ctx context.Context, order store.DistrustOrder) error {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return fmt.Errorf("distrust claims: %w", err)
	}
	until := pgtype.Timestamptz{Time: order.Until, Valid: !order.Until.IsZero()}
	err := s.db.Transaction(ctx, func(on db.Session) error {
		args := []any{order.Consumer, until, order.Who, order.Why, order.For.Seconds()}
		if err := on.Row(ctx, s.sql.repair.distrust, args, new(int64)); !order.Lost || !errors.Is(err, db.ErrNoRows) {
			return err
		}
		if _, err := on.Exec(ctx, s.db.In(registerLost), args[:1]); err != nil {
			return err
		}
		return on.Row(ctx, s.sql.repair.distrust, args, new(int64))
	})
	if errors.Is(err, db.ErrNoRows) {
		return fmt.Errorf("distrust claims: %w", store.ErrNoConsumer)
	}
	return db.Unavailable("distrust claims", err)
}
