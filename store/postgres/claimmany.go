package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// claimMany takes the free claims among many. Like claimNow it never waits, so batches with the same
// claims in different orders can't deadlock. It returns the claims taken. Unnesting the arrays in the
// SELECT list avoids materializing them, which saves a tenth of a claim's cost.
const claimMany = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $1, asked.claim_id, asked.fingerprint, false
FROM (SELECT unnest($2::uuid[]) AS claim_id, unnest($3::bigint[]) AS lock, unnest($4::bytea[]) AS fingerprint) AS asked
WHERE pg_try_advisory_xact_lock(asked.lock)
ON CONFLICT DO NOTHING
RETURNING claim_id`

// claimManyYoung is claimMany for intents with a stable time in one table of the ring. Its age limits
// are those of claimYoung; they have an hour's margin, so the clock is read once for all.
const claimManyYoung = `
INSERT INTO oncebox.inbox_ring (consumer, claim_id, fingerprint, failed)
SELECT $1, asked.claim_id, asked.fingerprint, false
FROM unnest($2::uuid[], $3::bigint[], $4::bytea[], $5::timestamptz[]) AS asked (claim_id, lock, fingerprint, at)
WHERE asked.at <= (SELECT oncebox.clock() + interval '24 hours')
  AND asked.at > (SELECT oncebox.clock() - interval '743 hours')
  AND pg_try_advisory_xact_lock(asked.lock)
ON CONFLICT DO NOTHING
RETURNING claim_id`

// forAllNew adapts such a statement, or one with claimEnd, to claims that are probably all new, which saves two
// fifths of a claim's cost: ON CONFLICT searches the index twice and adds a WAL write, and the rows need only be
// counted. An existing claim makes it fail with db.UniqueViolation.
func forAllNew(sql string) string {
	return sql[:strings.LastIndex(sql, "ON CONFLICT DO NOTHING")]
}

// errNotAllNew means that a forAllNew statement skipped a claim; which one is unknown.
var errNotAllNew = errors.New("a claim is in flight, or old")

// readRoom asks how many locks a transaction may hold when all connections hold as many. They share one
// table, and when that is full, any transaction of the server may fail for want of a lock; see
// https://www.postgresql.org/docs/current/runtime-config-locks.html
const readRoom = `SELECT current_setting('max_locks_per_transaction')::integer`

// MaxBatch returns the maximum number of claims in a unit of work. Each claim holds a lock, so this is
// the server's max_locks_per_transaction (64 by default), which all connections can hold at once. It
// returns 1 until the first consumer is registered; see [store.Batches].
func (l *ledger) MaxBatch() int { return max(1, int(l.vetting.room.Load())) }

// Old intents cost a batch a few more round trips in total. They are first locked in a separate statement
// (see tryLock); those that were locked then get the inserts of claimInRing and claimBesideRing.
const (
	lockMany = `
SELECT asked.claim_id
FROM unnest($1::uuid[], $2::bigint[]) AS asked (claim_id, lock)
WHERE pg_try_advisory_xact_lock(asked.lock)`

	claimManyInRing = `
INSERT INTO oncebox.inbox_ring (consumer, claim_id, fingerprint, failed)
SELECT $1, asked.claim_id, asked.fingerprint, false
FROM unnest($2::uuid[], $3::bigint[], $4::bytea[], $5::timestamptz[]) AS asked (claim_id, lock, fingerprint, at)
WHERE asked.at >= (SELECT oncebox.clock() - interval '744 hours')
  AND (SELECT claim_id FROM oncebox.inbox` + askedClaim + `) IS NULL
ON CONFLICT DO NOTHING
RETURNING claim_id`

	claimManyBesideRing = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $1, asked.claim_id, asked.fingerprint, false
FROM unnest($2::uuid[], $3::bigint[], $4::bytea[], $5::timestamptz[]) AS asked (claim_id, lock, fingerprint, at)
WHERE asked.at < (SELECT oncebox.clock() - interval '744 hours')
  AND (SELECT claim_id FROM oncebox.inbox_ring` + askedClaim + `) IS NULL
ON CONFLICT DO NOTHING
RETURNING claim_id`
)

// giveBack deletes claims of one table that its own transaction has taken.
const giveBack = `
DELETE FROM oncebox.inbox
WHERE claim_id = ANY ($1::uuid[])`

// besideRing stands in for a ring day, for claims without a stable time.
const besideRing = -1

// tableOf is the day of a claim's table, or besideRing.
func tableOf(claim store.Claim) int {
	if claim.At.IsZero() {
		return besideRing
	}
	return db.RingDay(claim.At)
}

// oneTable holds the indexes of the claims that belong in one table.
type oneTable struct {
	day     int
	numbers []int
}

func (t oneTable) ids(claims []store.Claim) []dedup.ClaimID {
	ids := make([]dedup.ClaimID, len(t.numbers))
	for i, number := range t.numbers {
		ids[i] = claims[number].ID
	}
	return ids
}

// byTable groups the claims for which want is true by table.
func byTable(claims []store.Claim, want func(number int) bool) (tables []oneTable) {
	for number := range claims {
		if !want(number) {
			continue
		}
		day, at := tableOf(claims[number]), 0
		for at < len(tables) && tables[at].day != day {
			at++
		}
		if at == len(tables) {
			tables = append(tables, oneTable{day: day, numbers: make([]int, 0, len(claims)-number)})
		}
		tables[at].numbers = append(tables[at].numbers, number)
	}
	return tables
}

// claimantOfAll checks many claims, which are of one consumer, and returns it.
func (l *ledger) claimantOfAll(ctx context.Context, claims []store.Claim) (*db.Registered, error) {
	for number, one := range claims {
		var err error
		switch {
		case one.Consumer != claims[0].Consumer:
			err = fmt.Errorf("claim: Consumer: %s is not that of the others", one.Consumer.Name)
		case one.Consumer.Shadow:
			err = fmt.Errorf("claim: Consumer.Shadow: %s only observes, and takes its claims one by one", one.Consumer.Name)
		case l.waited.Has(one.ID):
			err = errOwnLock
		default:
			err = checkClaim(one)
		}
		if err != nil {
			return nil, &store.ClaimError{Claim: number, Err: err}
		}
	}
	return l.db.Register(ctx, claims[0].Consumer)
}

// takeMany takes those claims that are free and not taken yet, and notes them in taken.
func (l *ledger) takeMany(claims []store.Claim, consumer int16, taken []bool) (calls []db.Call) {
	for _, table := range byTable(claims, func(number int) bool { return !taken[number] }) {
		// In the order of the index they cost a tenth less.
		slices.SortFunc(table.numbers, func(a, b int) int { return cmp.Or(bytes.Compare(claims[a].ID[:], claims[b].ID[:]), a-b) })
		sql := l.sql.claimMany
		if table.day != besideRing {
			sql = l.sql.ring[table.day]().claimMany
		}
		calls = append(calls, db.Call{SQL: sql, Args: l.manyArgs(claims, table, consumer), Each: noteNumbers(claims, table, taken)})
	}
	return calls
}

// noteNumbers returns a row callback that marks each returned claim ID in there.
func noteNumbers(claims []store.Claim, table oneTable, there []bool) func(func(...any) error) error {
	find := finder{claims: claims, among: table.numbers}
	var id rowID
	into := []any{&id} // for all rows, of which there may be many
	return func(scan func(...any) error) error {
		if err := scan(into...); err != nil {
			return err
		}
		number, err := find.next(dedup.ClaimID(id))
		if err == nil {
			there[number] = true
		}
		return err
	}
}

// youngAge is the maximum age of an intent for claimManyYoung.
const youngAge = RingMaxAge - time.Hour

// takeOld takes the claims that readMany reported as in flight only because they are old, and returns
// how many. run executes calls, in one round trip if it can.
func (l *ledger) takeOld(claims []store.Claim, consumer int16, taken []bool, held []*store.Held, run func(calls ...db.Call) error) (more int, err error) {
	if db.IsStrict(claims[0].Isolation) { // they come again alone
		return 0, nil
	}
	old := func(number int) bool {
		found, at := held[number], claims[number].At
		return found != nil && found.Record.Status == dedup.Processing && !at.IsZero() && found.Now.Sub(at) >= youngAge
	}
	var locks, inserts []db.Call
	locked := make([]bool, len(claims))
	for _, table := range byTable(claims, old) {
		args := l.manyArgs(claims, table, consumer)
		locks = append(locks, db.Call{SQL: lockMany, Args: args[1:3], Each: noteNumbers(claims, table, locked)})
	}
	if len(locks) == 0 {
		return 0, nil
	}
	if err := run(locks...); err != nil {
		return 0, err
	}
	for _, table := range byTable(claims, func(number int) bool { return locked[number] }) {
		sql, args := l.sql.ring[table.day](), l.manyArgs(claims, table, consumer)
		inserts = append(inserts,
			db.Call{SQL: sql.claimManyInRing, Args: args, Each: noteNumbers(claims, table, taken)},
			db.Call{SQL: sql.claimManyBesideRing, Args: args, Each: noteNumbers(claims, table, taken)})
	}
	if len(inserts) > 0 {
		err = run(inserts...)
	}
	for number := range claims {
		if locked[number] && taken[number] {
			held[number] = nil
			more++
		}
	}
	return more, err
}

// readMany reads those claims that were not taken, and notes in held what they are. An error of a call that
// is one claim's fault is a [*store.ClaimError].
func (l *ledger) readMany(claims []store.Claim, taken []bool, held []*store.Held) (calls []db.Call) {
	timed := false
	for _, table := range byTable(claims, func(number int) bool { return !taken[number] }) {
		sql := l.sql.held.many
		if table.day != besideRing {
			sql, timed = l.sql.ring[table.day]().held.many, true
		}
		for _, number := range table.numbers {
			held[number] = inFlight()
		}
		find := finder{claims: claims, among: table.numbers}
		calls = append(calls, db.Call{SQL: sql, Args: []any{db.UUIDArray(table.ids(claims))}, Each: func(scan func(...any) error) error {
			id, found, err := scanHeld(scan)
			if err != nil {
				return err
			}
			number, err := find.next(id)
			if err == nil {
				held[number] = found
			}
			return err
		}})
	}
	if timed {
		calls = append(calls, db.Call{SQL: l.sql.now, Args: nil, Each: func(scan func(...any) error) error {
			var now time.Time
			if err := scan(&now); err != nil {
				return err
			}
			return lookAtTimes(claims, held, now)
		}})
	}
	return calls
}

// lookUpMany is lookUp for a batch: while most messages are duplicates, it reads the claims before a
// transaction begins. A nil entry must be claimed.
func (l *ledger) lookUpMany(ctx context.Context, claims []store.Claim, consumer *db.Registered) []*store.Held {
	held := make([]*store.Held, len(claims))
	if !consumer.Duplicates.Prevail() && !db.IsStrict(claims[0].Isolation) {
		return held
	}
	err := l.db.Query(ctx, func(on db.Session) error {
		for _, one := range l.readMany(claims, make([]bool, len(claims)), held) {
			if err := on.Rows(ctx, one.SQL, one.Args, one.Each); err != nil {
				return err
			}
		}
		return nil
	})
	for number, found := range held {
		if err != nil || !found.Record.Status.Terminal() {
			held[number] = nil
		}
	}
	return held
}

// lookAtTimes returns an error for the first claim that was skipped because its time is too far ahead.
// It sets Now on the other missing claims, for takeOld.
func lookAtTimes(claims []store.Claim, held []*store.Held, now time.Time) error {
	for number, one := range claims {
		if held[number] == nil || held[number].Record.Status != dedup.Processing {
			continue
		}
		if one.At.Sub(now) > day {
			return &store.ClaimError{Claim: number, Err: fmt.Errorf("claim: %w", store.ErrFutureTime)}
		}
		held[number].Now = now
	}
	return nil
}

// giveBack are the statements that give claims back, in the transaction that has taken them.
func (l *ledger) giveBack(claims []store.Claim, dropped []int) (steps []step) {
	if len(dropped) == 0 {
		return nil
	}
	steps = []step{{sql: db.KeepScans}}
	wanted := make([]bool, len(claims))
	for _, number := range dropped {
		wanted[number] = true
	}
	for _, table := range byTable(claims, func(number int) bool { return wanted[number] }) {
		ids := []any{db.UUIDArray(table.ids(claims))}
		if table.day != besideRing {
			steps = append(steps, step{l.sql.ring[table.day]().giveBack, ids})
		}
		steps = append(steps, step{l.sql.giveBack, ids}) // where old intents are, too
	}
	return append(steps, step{sql: db.RestoreScans})
}

// finder finds claims by ID. It is fastest if rows arrive in the order requested, as they usually do.
type finder struct {
	claims []store.Claim
	among  []int
	from   int
}

func (f *finder) next(id dedup.ClaimID) (number int, err error) {
	for range f.among {
		number := f.among[f.from]
		f.from = (f.from + 1) % len(f.among)
		if f.claims[number].ID == id {
			return number, nil
		}
	}
	return 0, fmt.Errorf("claim %s was not asked for", id)
}

// rowID is an id as drivers return it.
type rowID dedup.ClaimID

// ScanUUID is for pgx.
func (r *rowID) ScanUUID(id pgtype.UUID) error {
	*r = id.Bytes
	return nil
}

// Scan is for database/sql.
func (r *rowID) Scan(from any) (err error) {
	var id dedup.ClaimID
	switch from := from.(type) {
	case string:
		id, err = dedup.ParseClaimID(from)
	case []byte:
		id, err = dedup.ParseClaimID(string(from))
	default:
		err = fmt.Errorf("read claim id: it came as %T", from)
	}
	*r = rowID(id)
	return err
}

// manyArgs are the arguments of claimMany and of those like it.
func (l *ledger) manyArgs(claims []store.Claim, table oneTable, consumer int16) []any {
	var ids, locks, fingerprints, times db.TextArray
	ids.Grow(2 + 33*len(table.numbers))
	locks.Grow(2 + 21*len(table.numbers))
	var room [80]byte
	// unnest fills an array that is shorter than the others with NULL.
	declared := slices.ContainsFunc(table.numbers, func(number int) bool { return claims[number].Fingerprint.Declared() })
	for _, number := range table.numbers {
		one := &claims[number]
		ids.Add(hex.AppendEncode(room[:0], one.ID[:]))
		locks.Add(strconv.AppendInt(room[:0], one.ID.LockKey(l.db.Schema), 10))
		if one.Fingerprint.Declared() {
			fingerprints.Add(append(hex.AppendEncode(append(room[:0], `"\\x`...), one.Fingerprint.Bytes()), '"'))
		} else if declared {
			fingerprints.Add([]byte(`NULL`))
		}
		if table.day != besideRing {
			times.Add(one.At.UTC().AppendFormat(room[:0], `"2006-01-02 15:04:05.999999Z07:00"`))
		}
	}
	args := []any{consumer, ids.End(), locks.End(), fingerprints.End()}
	if table.day != besideRing {
		args = append(args, times.End())
	}
	return args
}
