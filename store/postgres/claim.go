package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/observing"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
)

// Begin opens a unit of work and takes the claim in it, in one round trip; see [store.Inbox].
func (s *Store) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	if run := observing.Of(ctx); run != nil {
		return s.beginObserved(run, claim), nil, nil
	}
	return s.beginNow(ctx, claim)
}

func (s *Store) beginNow(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	consumer, err := s.claimant(ctx, claim)
	if err = cmp.Or(err, s.refuseRepeat(claim.ID)); err != nil {
		return nil, nil, err
	}
	if held := s.lookUp(ctx, claim, consumer); held != nil {
		return nil, held, nil
	}
	unit, held, tooOld, err := s.begin(ctx, claim, consumer, claim.Wait == 0)
	if tooOld {
		unit, held, _, err = s.begin(ctx, claim, consumer, false)
	}
	consumer.Met(held, err)
	return unit, held, err
}

// begin opens a unit and takes the claim, with oneStep or claimSteps. tooOld means that no claim was
// found and the intent is too old for oneStep.
func (s *Store) begin(ctx context.Context, claim store.Claim, consumer *db.Registered, inOneStep bool) (_ store.Unit, held *store.Held, tooOld bool, err error) {
	conn, err := s.from.Acquire(ctx)
	if err != nil {
		return nil, nil, false, db.Unavailable("acquire connection", err)
	}
	u := &unit{conn: conn, end: s.end, store: s, strayWrites: strayWrites{use: &consumer.Use}, patience: claim.IdleTimeout, level: claim.Isolation}
	if claim.Consumer.Shadow { // a handler gets an observedUnit
		u.unwatch()
	}
	taken, err := s.claim(ctx, u, claim, consumer.ID, inOneStep)
	switch u.met(err); {
	case err != nil && db.SQLState(err) == db.LockNotAvailable && claim.Wait > 0 && !claim.Consumer.Shadow:
		return nil, inFlight(), false, u.Rollback(ctx)
	case err != nil:
		return nil, nil, false, errors.Join(conflictAt(u.level, db.Unavailable("claim", s.db.Explain(err))), u.Rollback(ctx))
	case taken:
		return u, nil, false, nil
	case claim.Consumer.Shadow:
		held, err := s.readHeldClaim(ctx, db.PgxSession{On: u.inner}, claim)
		if err != nil {
			return nil, nil, false, errors.Join(db.Unavailable("read held claim", err), u.Rollback(ctx))
		}
		return u, held, false, nil
	}
	held, tooOld, err = s.heldInstead(ctx, u, claim)
	return nil, held, tooOld, err
}

// claim sends BEGIN and the claim's statements in one batch.
func (s *Store) claim(ctx context.Context, u *unit, claim store.Claim, consumer int16, inOneStep bool) (taken bool, err error) {
	conn := u.conn.Conn()
	var session db.Defaults
	if inOneStep {
		if session, err = s.from.DefaultsOf(ctx, conn); err != nil {
			return false, err
		}
	}
	var batch pgx.Batch
	batch.BeginTx(session.Begin(claim))
	s.from.QueueGuard(conn, &batch)
	var steps steps
	if inOneStep {
		steps = s.oneStep(claim, consumer, session)
	} else {
		steps = s.claimSteps(claim, consumer, false)
	}
	for _, one := range steps.before {
		batch.Queue(one.sql, one.args...)
	}
	for _, one := range steps.inserts {
		flow.ClaimCall(&s.flowPart, claim, one.sql, one.args, &taken, &u.turn).Queue(&batch)
	}
	for _, one := range steps.after {
		batch.Queue(one.sql, one.args...)
	}
	results := conn.SendBatch(ctx, &batch)
	u.begin(results.Tx(), claim.ID)
	if err = results.Close(); err == nil {
		err = s.settleDoubt(ctx, db.PgxSession{On: u.inner}, claim, &u.turn)
	}
	return taken, err
}

func (l *ledger) settleDoubt(ctx context.Context, on db.Session, claim store.Claim, turn *store.Turn) error {
	if call, doubts := flow.Doubt(&l.flowPart, claim, turn); doubts {
		return db.Run(ctx, on, call)
	}
	return nil
}

// heldInstead reads the existing claim and ends the transaction, in one round trip. If there is no row,
// the claim is in flight, or its intent is too old for oneStep.
//
// Invariant: it ends with COMMIT, which waits for replicas; see awaitReplica.
func (s *Store) heldInstead(ctx context.Context, u *unit, claim store.Claim) (held *store.Held, tooOld bool, err error) {
	defer u.release()
	var batch pgx.Batch
	var row heldRow
	var future bool
	read := s.heldStep(claim)
	batch.Queue(read.sql, read.args...).Query(func(found pgx.Rows) error {
		err := db.OnlyRow(found, row.columns())
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err == nil {
			held, err = row.held()
		}
		return err
	})
	if !claim.At.IsZero() {
		batch.Queue(s.sql.ageOf, claim.At).QueryRow(func(answer pgx.Row) error { return answer.Scan(&future, &tooOld) })
	}
	batch.Queue(`COMMIT`)
	err = u.conn.Conn().SendBatch(ctx, &batch).Close()
	switch {
	case err != nil:
		return nil, false, db.Unavailable("read held claim", err)
	case future:
		return nil, false, fmt.Errorf("claim: %w", store.ErrFutureTime)
	case held != nil:
		return held, false, nil
	}
	return inFlight(), tooOld, nil
}

func (l *ledger) readHeldClaim(ctx context.Context, on db.Session, claim store.Claim) (*store.Held, error) {
	var row heldRow
	read := l.heldStep(claim)
	err := on.Row(ctx, read.sql, read.args, row.columns()...)
	if errors.Is(err, db.ErrNoRows) {
		return inFlight(), nil
	}
	if err != nil {
		return nil, err
	}
	return row.held()
}

// claimant checks the claim and returns its consumer.
func (l *ledger) claimant(ctx context.Context, claim store.Claim) (*db.Registered, error) {
	if err := checkClaim(claim); err != nil {
		return nil, err
	}
	return l.db.Register(ctx, claim.Consumer)
}

func checkClaim(claim store.Claim) error {
	if claim.Consumer.Shadow && !claim.At.IsZero() {
		return errors.New("claim: At: a shadow claim has no stable time")
	}
	if err := db.CheckClaim(claim); err != nil {
		return err
	}
	if !claim.At.IsZero() && claim.Consumer.Retention > ringRetention {
		return fmt.Errorf("claim: Consumer.Retention: %v is longer than %v, the limit for keys with a stable time",
			claim.Consumer.Retention, ringRetention)
	}
	return nil
}

// claimEnd ends every claim statement. The claim is taken if a row is returned.
//
// Invariant: with it, the server's count of inserted rows is never used. On a Citus table it is 1 even if the row existed
// (citusdata/citus#3377). RETURNING must not contain a function or a parameter, which Citus refuses there.
const claimEnd = `
ON CONFLICT DO NOTHING
RETURNING consumer`

// limitIdleToo is a further condition of a claim, which is always true and limits how long its
// transaction may be left idle; NULL leaves that as it is. The condition includes [db.Durable].
const limitIdleToo = `
  AND set_config('idle_in_transaction_session_timeout', coalesce($idle, current_setting('idle_in_transaction_session_timeout')), true) IS NOT NULL
  AND ` + db.Durable

// claimNow tries the advisory lock and inserts in one statement. It inserts nothing if the claim is
// committed or in flight.
//
// Invariant: the lock only keeps duplicates from waiting. The primary key decides, and it sees rows
// that this statement's snapshot does not.
const claimNow = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $2, $3, $4, $5
WHERE pg_try_advisory_xact_lock($1)`

// claimBare is claimNow for a claim that has no fingerprint and has not failed. Each parameter costs both sides.
const claimBare = `
INSERT INTO oncebox.inbox (consumer, claim_id)
SELECT $2, $3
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
		sql := l.sql.ring[db.RingDay(claim.At)]()
		s.inserts = []step{
			sql.claimInRing.step(claim, claim.At, consumer, id, fingerprint, failed),
			sql.claimBesideRing.step(claim, claim.At, consumer, id, fingerprint, failed),
		}
		s.after = append(s.after, l.probeSteps(claim, consumer)...)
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
	var insert insertion
	var args []any
	switch {
	case !claim.At.IsZero():
		insert, args = l.sql.ring[db.RingDay(claim.At)]().claimYoung, []any{lock, claim.At, consumer, id, fingerprint, false}
	case claim.Fingerprint.Declared():
		insert, args = l.sql.claimNow, []any{lock, consumer, id, fingerprint, false}
	default:
		insert, args = l.sql.claimBare, []any{lock, consumer, id}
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
FROM oncebox.inbox` + askedClaim

// askedClaim follows a table of claims, and finds one by its index.
const askedClaim = db.ByIndex + ` WHERE claim_id = ANY (ARRAY[asked.claim_id::uuid]) ORDER BY claim_id LIMIT 1`

// heldClaimInRing is heldClaim for an intent with a stable time.
const heldClaimInRing = `
SELECT failed, fingerprint, at, oncebox.clock() AS now,` + awaitReplica + ` IS NOT NULL AS awaited
FROM (
  (SELECT failed, fingerprint, at FROM oncebox.inbox` + askedClaim + `)
  UNION ALL
  (SELECT failed, fingerprint, at FROM oncebox.inbox_ring` + askedClaim + `)
) AS claim`

func (l *ledger) heldStep(claim store.Claim) step {
	read := l.sql.held
	if !claim.At.IsZero() {
		read = l.sql.ring[db.RingDay(claim.At)]().held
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

// claimStepwise runs the claim's statements one by one and reads what is there when the claim
// is not taken.
func (l *ledger) claimStepwise(ctx context.Context, on db.Session, claim store.Claim, consumer int16, turn *store.Turn) (*store.Held, error) {
	taken, err := l.claimSteps(claim, consumer, false).run(ctx, on, func(insert step, taken *bool) db.Call {
		return flow.ClaimCall(&l.flowPart, claim, insert.sql, insert.args, taken, turn)
	})
	if err != nil {
		return nil, err
	}
	if taken {
		return nil, l.settleDoubt(ctx, on, claim, turn)
	}
	if !claim.At.IsZero() {
		var future, tooOld bool
		if err := on.Row(ctx, l.sql.ageOf, []any{claim.At}, &future, &tooOld); err != nil {
			return nil, err
		}
		if future {
			return nil, store.ErrFutureTime
		}
	}
	return l.readHeldClaim(ctx, on, claim)
}

// runSteps takes a claim statement by statement.
func runSteps(ctx context.Context, on db.Session, s steps) (taken bool, err error) {
	return s.run(ctx, on, func(insert step, taken *bool) db.Call {
		return db.Call{SQL: insert.sql, Args: insert.args, Each: db.NoteRow(taken)}
	})
}

// run is runSteps with a function that makes the call of an insert.
func (s steps) run(ctx context.Context, on db.Session, callOf func(insert step, taken *bool) db.Call) (taken bool, err error) {
	for _, one := range s.before {
		if _, err := on.Exec(ctx, one.sql, one.args); err != nil {
			return false, fmt.Errorf("claim: %w", err)
		}
	}
	for _, one := range s.inserts {
		if err := db.Run(ctx, on, callOf(one, &taken)); err != nil {
			return false, fmt.Errorf("claim: %w", err)
		}
	}
	for _, one := range s.after {
		if _, err := on.Exec(ctx, one.sql, one.args); err != nil {
			return false, fmt.Errorf("claim: %w", err)
		}
	}
	return taken, nil
}
