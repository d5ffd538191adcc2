package postgres

import (
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// claimEnd ends every claim statement. The claim is taken if a row is returned.
//
// Invariant: the server's count of inserted rows is never used. On a Citus table it is 1 even if the row existed
// (citusdata/citus#3377). RETURNING must not contain a function or a parameter, which Citus refuses there.
const claimEnd = `
ON CONFLICT DO NOTHING
RETURNING consumer`

// limitIdleToo is a further condition of a claim, which is always true and limits how long its
// transaction may be left idle; NULL leaves that as it is.
const limitIdleToo = `
  AND set_config('idle_in_transaction_session_timeout', coalesce($idle, current_setting('idle_in_transaction_session_timeout')), true) IS NOT NULL`

// claimNow tries the advisory lock and inserts in one statement. It inserts nothing if the claim is
// committed or in flight.
//
// Invariant: the lock only keeps duplicates from waiting. The primary key decides, and it sees rows
// that this statement's snapshot does not.
const claimNow = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $2, $3, $4, $5
WHERE pg_try_advisory_xact_lock($1)`

// claimAfterLock is the insert alone, when a statement before it has waited for the lock.
const claimAfterLock = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $1, $2, $3, $4
WHERE current_setting('oncebox_claim.locked') = 'true'`

// Statements around a claim that waits. The handler gets the lock_timeout back that it
// would have had.
const (
	keepTimeout  = `SELECT set_config('oncebox_claim.lock_timeout', current_setting('lock_timeout'), true)`
	setTimeout   = `SELECT set_config('lock_timeout', $1, true)`
	waitForLock  = `SELECT pg_advisory_xact_lock($1), set_config('oncebox_claim.locked', 'true', true)`
	resetTimeout = `SELECT set_config('lock_timeout', current_setting('oncebox_claim.lock_timeout'), true)`
)

// step is one statement of a claim.
type step struct {
	sql  string
	args []any
}

// steps are the statements of a claim in order. It is taken when one of the inserts
// returns a row.
type steps struct{ before, inserts, after []step }

// claimSteps are the steps for any claim, whatever its age.
func (l *ledger) claimSteps(claim store.Claim, consumer int16, failed bool) (s steps) {
	lock, id, fingerprint := claim.ID.LockKey(l.db.Schema), db.UUIDOf(claim.ID), claim.Fingerprint.Bytes()
	waits, stable := claim.Wait > 0, !claim.At.IsZero()
	switch {
	case waits:
		s.before = []step{{keepTimeout, nil}, {setTimeout, []any{db.Limit(claim.Wait)}}, {waitForLock, []any{lock}}}
		s.after = []step{{resetTimeout, nil}}
	case stable:
		s.before = []step{{tryLock, []any{lock}}}
	}
	switch {
	case stable:
		sql := l.sql.ring[db.RingDay(claim.At)]
		s.inserts = []step{
			sql.claimInRing.step(claim, claim.At, consumer, id, fingerprint, failed),
			sql.claimBesideRing.step(claim, claim.At, consumer, id, fingerprint, failed),
		}
	case waits:
		s.inserts = []step{l.sql.claimAfterLock.step(claim, consumer, id, fingerprint, failed)}
	default:
		s.inserts = []step{l.sql.claimNow.step(claim, lock, consumer, id, fingerprint, failed)}
	}
	return s
}

// oneStep returns the single statement of a claim that does not wait, for a session with these
// defaults. An intent with a stable time must be younger than youngAge, as nearly all are.
func (l *ledger) oneStep(claim store.Claim, consumer int16, session db.Defaults) steps {
	lock, id, fingerprint := claim.ID.LockKey(l.db.Schema), db.UUIDOf(claim.ID), claim.Fingerprint.Bytes()
	insert, args := l.sql.claimNow, []any{lock, consumer, id, fingerprint, false}
	if !claim.At.IsZero() {
		insert, args = l.sql.ring[db.RingDay(claim.At)].claimYoung, []any{lock, claim.At, consumer, id, fingerprint, false}
	}
	if session.Suits(claim) {
		return steps{inserts: []step{{insert.asIs, args}}}
	}
	return steps{inserts: []step{insert.step(claim, args...)}}
}

// insertion is a claim's insert in two forms. The explicit one has the idle limit as a further
// parameter; the other is for a session that has by default what a claim needs.
type insertion struct{ explicit, asIs string }

// newInsertion builds both forms from a statement that has that many parameters and ends in a WHERE clause.
func newInsertion(text string, parameters int) insertion {
	idle := "$" + strconv.Itoa(parameters+1)
	return insertion{text + strings.ReplaceAll(limitIdleToo, "$idle", idle) + claimEnd, text + claimEnd}
}

func (i insertion) step(claim store.Claim, args ...any) step {
	return step{i.explicit, append(args, db.Limit(claim.IdleTimeout))}
}

// awaitReplica makes its transaction's COMMIT wait until synchronous replicas have all earlier commits.
// It is evaluated once, and only if a row needs it.
//
// Invariant: every path that acks a message because of an existing row evaluates it. That row's COMMIT may
// have been cancelled while waiting for a replica: the row is then visible, but a failover loses it.
const awaitReplica = `
  (SELECT pg_logical_emit_message(true, 'oncebox', '') WHERE current_setting('synchronous_standby_names') <> '')`

// heldClaim reads a claim that was not taken. No row means that it is in flight or was just swept; a
// later retry is right in both cases.
const heldClaim = `
SELECT failed, fingerprint, at, oncebox.clock() AS now,` + awaitReplica + ` IS NOT NULL AS awaited
FROM oncebox.inbox
WHERE claim_id = asked.claim_id`

// heldClaimInRing is heldClaim for an intent with a stable time.
const heldClaimInRing = `
SELECT failed, fingerprint, at, oncebox.clock() AS now,` + awaitReplica + ` IS NOT NULL AS awaited
FROM (
  SELECT failed, fingerprint, at FROM oncebox.inbox WHERE claim_id = asked.claim_id
  UNION ALL
  SELECT failed, fingerprint, at FROM oncebox.inbox_ring WHERE claim_id = asked.claim_id
) AS claim`

func (l *ledger) heldStep(claim store.Claim) step {
	read := l.sql.held
	if !claim.At.IsZero() {
		read = l.sql.ring[db.RingDay(claim.At)].held
	}
	return step{read.one, []any{db.UUIDOf(claim.ID)}}
}

// heldRow is what heldClaim returns.
type heldRow struct {
	failed      bool
	fingerprint []byte
	at, now     time.Time
	awaited     bool // COMMIT waits for replicas
}

func (r *heldRow) columns() []any {
	return []any{&r.failed, &r.fingerprint, &r.at, &r.now, &r.awaited}
}

func (r *heldRow) held() (*store.Held, error) {
	fingerprint, err := dedup.FingerprintFrom(r.fingerprint)
	if err != nil {
		return nil, err
	}
	record := dedup.Record{
		Status: dedup.Completed, Generation: 1, Fingerprint: fingerprint, CompletedAt: r.at,
	}
	if r.failed {
		record.Status, record.Failure = dedup.Failed, dedup.ClassPermanent
	}
	return &store.Held{Record: record, Now: r.now}, nil
}

func inFlight() *store.Held { return &store.Held{Record: dedup.InFlight()} }
