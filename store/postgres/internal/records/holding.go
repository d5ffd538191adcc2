package records

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A unit of [store.Answering] holds its key by an advisory lock, and inserts the finished record with COMMIT. So the row
// is written once, and never updated.
//
// Invariant: the lock only keeps duplicates from running. The primary key decides, also against a leased claim, which
// takes no such lock.

// lockKey also limits how long the transaction may be left idle. It asks for a transaction ID, which a standby refuses.
const lockKey = `
SELECT pg_try_advisory_xact_lock($1)
WHERE pg_current_xact_id() IS NOT NULL AND ` + db.Durable + `
  AND set_config('idle_in_transaction_session_timeout', coalesce($2, current_setting('idle_in_transaction_session_timeout')), true) IS NOT NULL`

// hasRecord is a statement of its own, so that it sees what the last holder of the lock has committed.
const hasRecord = `
SELECT true FROM oncebox.idempotency_store` + db.ByIndex + ` WHERE claim_id = ANY (ARRAY[$1::uuid]) ORDER BY claim_id LIMIT 1`

// hasRecordNow also reads the minute in which a new key counts.
const hasRecordNow = `
SELECT (` + hasRecord + `) IS TRUE, oncebox.clock()`

// hasRecordAndKeys also reads how many new keys the scope has in the table. It has a range: with ANY on the second column, the server
// reads all scopes of the consumer.
const hasRecordAndKeys = hasRecordNow + `, coalesce((
  SELECT CASE WHEN minute = date_trunc('minute', oncebox.clock()) THEN keys END
  FROM oncebox.idempotency_scope` + db.ByIndex + `
  WHERE consumer = $2 AND scope BETWEEN $3 AND $3
  ORDER BY scope
  LIMIT 1), 0)`

// isLocked looks for the lock of a key without taking it. See https://www.postgresql.org/docs/current/view-pg-locks.html for its halves.
const isLocked = `
SELECT EXISTS (
  SELECT FROM pg_locks
  WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = $1
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))`

const insertEnded = `
INSERT INTO oncebox.idempotency_store (
  claim_id, consumer, scope, idempotency_key, fingerprint, status, failure_class, last_error, completed_at, expires_at,
  response_code, response_header, response_body, response_sealed, response_omitted, response_digest, response_expires_at)
VALUES ($1, $2, $3, $4, $5, CASE WHEN $6 = '' THEN 'COMPLETED' ELSE 'FAILED' END, nullif($6, ''), $7,
  oncebox.clock(), oncebox.clock() + make_interval(secs => $8),
  nullif($9::integer, 0), $10::jsonb, $11, $12, $13, $14, oncebox.clock() + make_interval(secs => $15))`

// countKeys adds new keys to those of a scope, unless their minute is over. It follows the record, as in takeRecord. Before the handler, it
// would make the requests of a scope take turns.
const countKeys = `
INSERT INTO oncebox.idempotency_scope AS so_far (consumer, scope, minute, keys)
SELECT $1, $2, now.minute, 1 + CASE WHEN now.minute = $4 THEN $3 ELSE 0 END
FROM date_trunc('minute', oncebox.clock()) AS now (minute)
ON CONFLICT ON CONSTRAINT idempotency_scope_once
DO UPDATE SET keys = excluded.keys + CASE WHEN so_far.minute = excluded.minute THEN so_far.keys ELSE 0 END, minute = excluded.minute`

// Holding has the statements of one such unit, and their answers.
type Holding struct {
	// Consumer is that of the claim.
	Consumer *db.Registered

	of         *Store
	claim      store.RecordClaim
	scope, key string
	over       *dedup.Record

	locked, there, flooded bool
	lease                  *store.RecordLease // of the record that it replaces
	count                  newKey
}

// NewHolding checks the arguments of [store.Answering.BeginRecord].
func NewHolding(ctx context.Context, s *Store, claim store.RecordClaim, over *dedup.Record) (h *Holding, err error) {
	h = &Holding{of: s, claim: claim, over: over}
	if rules.IsKeyless(claim) {
		h.Consumer, err = s.db.Register(ctx, claim.Consumer)
		return h, err
	}
	h.scope, h.key = claim.KeptKey()
	h.Consumer, err = s.recordClaimant(ctx, claim)
	return h, err
}

// Messages returns the ID from which the unit's messages get theirs. It is that of a leased settlement.
func (h *Holding) Messages() dedup.ClaimID {
	generation := 1
	if h.over != nil {
		if generation = h.over.Generation; h.over.Status.Terminal() {
			generation++
		}
	}
	return dedup.NamespacedID(dedup.GenerationID(h.claim.ID, generation), h.Consumer.Use.Namespace)
}

// First returns the calls that follow BEGIN.
func (h *Holding) First() []db.Call {
	s, claim := h.of, &h.claim
	lock := question(&h.locked, lockKey, claim.ID.LockKey(s.db.Schema), db.Limit(claim.IdleTimeout))
	if !h.isNew() || db.IsStrict(claim.Isolation) {
		return []db.Call{lock}
	}
	return []db.Call{lock, h.read()}
}

func (h *Holding) isNew() bool { return h.over == nil && !rules.IsKeyless(h.claim) }

// read asks whether the key has a record, and whether its scope may have another.
func (h *Holding) read() db.Call {
	s, claim := h.of, &h.claim
	if claim.NewKeys <= 0 || claim.Looks {
		return question(&h.there, s.sql.hasRecord, db.UUIDOf(claim.ID))
	}
	h.count = s.newKeys.expect(h.Consumer.ID, h.scope, claim.NewKeys)
	call := db.Call{SQL: s.sql.hasRecordNow, Args: []any{db.UUIDOf(claim.ID)}}
	into := []any{&h.there, &h.count.now}
	if h.count.shares {
		call.SQL, call.Args, into = s.sql.hasRecordAndKeys, append(call.Args, h.Consumer.ID, h.scope), append(into, &h.count.shared)
	}
	call.Each = func(scan func(...any) error) error {
		err := scan(into...)
		h.flooded = err == nil && h.count.isOneTooMany()
		return err
	}
	return call
}

// Look comes before BEGIN, and reports whether a unit is to be opened. It asks nothing unless the claim only looks, or its
// transaction is strict. Such a one would conflict with all that write near its key.
func (h *Holding) Look(ctx context.Context) (opens bool, err error) {
	if !h.isNew() || !h.claim.Looks && !db.IsStrict(h.claim.Isolation) {
		return true, nil
	}
	var calls []db.Call
	taken := false
	if h.claim.Looks {
		calls = append(calls, question(&taken, isLocked, h.claim.ID.LockKey(h.of.db.Schema)))
	}
	err = h.of.db.Pipeline(ctx, append(calls, h.read())...)
	h.locked = !taken
	return !h.claim.Looks && !h.there && !h.flooded, err
}

// Count follows COMMIT, and is told whether that has succeeded. In a strict transaction, the count would make all requests of a scope
// conflict.
func (h *Holding) Count(ctx context.Context, committed bool) {
	saved := committed
	if committed && h.count.shares && db.IsStrict(h.claim.Isolation) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		saved = h.of.db.Pipeline(ctx, h.save()) == nil // the request has taken effect
	}
	h.count.end(committed, saved)
}

// save returns the call that counts the key in the table, with those that only this process knows.
func (h *Holding) save() db.Call {
	others, minute := h.count.takeUnsaved()
	return db.Call{SQL: h.of.sql.countKeys, Args: []any{h.Consumer.ID, h.scope, others, minute}}
}

func question(answer *bool, sql string, args ...any) db.Call {
	return db.Call{SQL: sql, Args: args, Each: func(scan func(...any) error) error { return scan(answer) }}
}

// Take follows those calls, and reports whether the unit has its key.
func (h *Holding) Take(ctx context.Context, on db.Session) (bool, error) {
	if !h.locked || h.over == nil {
		return h.locked && !h.there && !h.flooded, nil
	}
	sql, args := h.of.sql.reclaim, retakeArgs(h.claim, h.over.LockVersion)
	if h.over.Status.Terminal() {
		sql, args = h.of.sql.renew, append(args, h.claim.Fingerprint.Bytes())
	}
	call := leaseCall(h.claim, h.Consumer, &h.lease, sql, args...)
	call.Searches = true
	err := db.Run(ctx, on, call)
	return h.lease != nil, err
}

// Instead says why the unit has not got its key. Call it after the rollback, since it needs a connection.
func (h *Holding) Instead(ctx context.Context) (*store.HeldRecord, error) {
	switch {
	case h.there:
		if held, err := h.of.Find(ctx, h.claim.ID, ""); held != nil || err != nil {
			return held, err
		}
	case !h.locked:
		return rules.InFlight(), nil
	case h.flooded:
		return nil, store.ErrFlooded
	case h.claim.Looks:
		return nil, nil
	}
	return nil, fmt.Errorf("take record: %w", store.ErrConflict)
}

// Last returns the calls that go before COMMIT. None has a row to read.
func (h *Holding) Last(ending store.Ending) ([]db.Call, error) {
	s, claim := h.of, &h.claim
	if rules.IsKeyless(*claim) {
		return nil, nil
	}
	if err := ending.Validate(claim.Consumer); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	if err := Encrypt(s, claim.ID, &ending.Answer); err != nil {
		return nil, db.Unavailable("commit", err)
	}
	if h.lease != nil {
		return []db.Call{{SQL: db.KeepScans}, s.settleCall(*h.lease, ending), {SQL: db.RestoreScans}}, nil
	}
	calls := []db.Call{{SQL: s.sql.insertEnded, Args: append([]any{
		db.UUIDOf(claim.ID), h.Consumer.ID, h.scope, h.key, claim.Fingerprint.Bytes(),
		string(ending.Class), reasonText(ending.Reason), db.Seconds(claim.Consumer.Retention),
	}, answerArgs(ending)...)}}
	if h.count.shares && !db.IsStrict(claim.Isolation) {
		calls = append(calls, h.save())
	}
	return calls, nil
}

// WasTaken reports whether those calls have failed because a leased claim has taken the key.
func WasTaken(err error) bool {
	return db.SQLState(err) == db.UniqueViolation && strings.Contains(err.Error(), "idempotency_store_claim_once")
}
