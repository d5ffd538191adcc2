package records

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A statement on idempotency_store costs the server far more than a row does: it prepares the table's checks and the
// predicates of its indexes each time. So concurrent callers share one. It serves the two common cases, a new record and
// that of another holder, and leaves all others to takeRecord.

// groupSettings begins the transaction of a group. A member's lock must not hold up the others for long. The plans are
// made once, though the arrays differ in length, and they search for each row even if the table is small by then.
const groupSettings = `
SELECT set_config('lock_timeout', '100ms', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('enable_seqscan', 'off', true)
WHERE ` + db.Durable

// takeMany inserts the records that don't exist.
//
// Invariant: all records are inserted, in order, before the first scope is counted, also in order. So it can't deadlock
// with itself or with takeRecord. OFFSET makes a query a search for each row.
const takeMany = `
WITH taken AS (
  INSERT INTO oncebox.idempotency_store (claim_id, consumer, scope, idempotency_key, fingerprint, locked_until, holder, saga)
  SELECT claim_id, $1::smallint, scope, key, fingerprint, oncebox.clock() + make_interval(secs => lease), holder, saga
  FROM unnest($2::uuid[], $3::text[], $4::text[], $5::bytea[], $6::float8[], $7::uuid[], $8::uuid[], $9::uuid[], $10::bigint[])
    AS asked (claim_id, scope, key, fingerprint, lease, holder, saga, lane, most)
  WHERE NOT EXISTS (SELECT FROM oncebox.idempotency_store WHERE claim_id = asked.claim_id OFFSET 0)
    AND NOT $behind AND NOT $dropped AND NOT $flooded
  ORDER BY claim_id
  ON CONFLICT ON CONSTRAINT idempotency_store_claim_once DO NOTHING
  RETURNING claim_id, scope
)$counted
SELECT claim_id
FROM taken`

// The parts of takeMany and findMany that only some claims need.
const (
	askedBehind = db.InUse + `asked.lane` + db.InUseEnd

	askedFlooded = `asked.most < coalesce((
      SELECT keys
      FROM oncebox.idempotency_scope
      WHERE consumer = $1::smallint AND scope = asked.scope AND minute = date_trunc('minute', oncebox.clock())), 0)`

	countTaken = `, counted AS (
  INSERT INTO oncebox.idempotency_scope AS so_far (consumer, scope, minute, keys)
  SELECT $1::smallint, scope, date_trunc('minute', oncebox.clock()), count(*)
  FROM taken
  GROUP BY scope
  ORDER BY scope
  ON CONFLICT ON CONSTRAINT idempotency_scope_once
  DO UPDATE SET keys = excluded.keys + CASE WHEN so_far.minute = excluded.minute THEN so_far.keys ELSE 0 END, minute = excluded.minute
)`
)

// findMany is findRecord for the records of other holders.
const findMany = `
SELECT asked.claim_id, $behind, held.*
FROM unnest($1::uuid[], $2::uuid[], $3::uuid[]) AS asked (claim_id, holder, lane)
CROSS JOIN LATERAL (
  SELECT ` + recordColumns + `
  FROM oncebox.idempotency_store AS record
  WHERE record.claim_id = asked.claim_id AND (record.holder = asked.holder) IS NOT TRUE` + replicated + `
  OFFSET 0
) AS held
WHERE NOT $dropped`

// takersKind is what the claims of a group have in common. Only schemas from version 10 on have lanes.
type takersKind struct {
	consumer        int16
	inLane, limited bool
}

// takers are the callers of one kind, with their statements.
type takers struct {
	db.Gatherer[taking]
	take, find string
}

func (s *Store) takersOf(kind takersKind) *takers {
	found, known := s.takers.Load(kind)
	if !known {
		behind, dropped, flooded, counted := "false", "false", "false", ""
		if kind.inLane {
			behind, dropped = askedBehind, strings.ReplaceAll(db.WasDropped, "$id", "asked.claim_id")
		}
		if kind.limited {
			flooded, counted = askedFlooded, countTaken
		}
		parts := strings.NewReplacer("$behind", behind, "$dropped", dropped, "$flooded", flooded, "$counted", counted)
		found, _ = s.takers.LoadOrStore(kind, &takers{take: s.db.In(parts.Replace(takeMany)), find: s.db.In(parts.Replace(findMany))})
	}
	of, _ := found.(*takers)
	return of
}

// take answers a claim, in a group if others are being answered. After an error the result must not be read.
func (s *Store) take(ctx context.Context, asked taking) (*taking, error) {
	if asked.claim.Entity != ([16]byte{}) {
		return &asked, s.takeAlone(ctx, &asked)
	}
	of := s.takersOf(takersKind{asked.consumer.ID, asked.claim.Lane != [16]byte{}, asked.claim.NewKeys > 0})
	shared := asked
	answered := &shared
	err := of.Do(ctx, s.db, db.Errand[taking]{
		Item:     &shared,
		Together: func(all []*taking) []db.Call { return s.takeTogether(of, all) },
		Served:   func() bool { return shared.lease != nil || shared.held != nil },
		Alone: func() error {
			answered = &asked
			return s.takeAlone(ctx, &asked)
		},
	})
	return answered, err
}

// takeTogether returns the calls of a group. Of several callers with one claim it serves the first.
func (s *Store) takeTogether(of *takers, all []*taking) []db.Call {
	all, byID := distinct(all, func(t *taking) dedup.ClaimID { return t.claim.ID })
	inScope := make(map[string]int)
	for _, t := range all {
		inScope[t.scope]++
	}
	ids := column(all, func(t *taking) pgtype.UUID { return db.UUIDOf(t.claim.ID) })
	holders := column(all, func(t *taking) pgtype.UUID { return holderOf(t.claim) })
	lanes := column(all, func(t *taking) pgtype.UUID { return db.UUIDOf(t.claim.Lane) })
	calls := []db.Call{{SQL: groupSettings}, {SQL: of.take, Each: noteTaken(byID), Args: []any{
		all[0].consumer.ID, ids,
		column(all, func(t *taking) string { return t.scope }),
		column(all, func(t *taking) string { return t.key }),
		column(all, func(t *taking) []byte { return t.claim.Fingerprint.Bytes() }),
		column(all, func(t *taking) float64 { return db.Seconds(t.claim.Lease) }),
		holders,
		column(all, func(t *taking) pgtype.UUID { return sagaOf(t.claim) }),
		lanes,
		// The most keys that the scope may have so far, if all of the group's are to fit.
		column(all, func(t *taking) int64 { return int64(t.claim.NewKeys - inScope[t.scope]) }),
	}}, {SQL: of.find, Each: s.noteHeld(byID), Args: []any{ids, holders, lanes}}}
	if slices.ContainsFunc(all, func(t *taking) bool { return t.claim.AsksCutoffs }) {
		calls = append(calls, s.cutoffsCall(all...))
	}
	return calls
}

// noteTaken reads the rows of takeMany.
func noteTaken(byID map[dedup.ClaimID]*taking) func(func(...any) error) error {
	var id pgtype.UUID
	return func(scan func(...any) error) error {
		if err := scan(&id); err != nil {
			return err
		}
		t := byID[id.Bytes]
		t.lease = new(firstLease(t.claim, t.consumer))
		return nil
	}
}

// noteHeld reads the rows of findMany.
func (s *Store) noteHeld(byID map[dedup.ClaimID]*taking) func(func(...any) error) error {
	return func(scan func(...any) error) error {
		var id pgtype.UUID
		var behind bool
		var row recordRow
		if err := scan(append([]any{&id, &behind}, row.columns()...)...); err != nil {
			return err
		}
		t := byID[id.Bytes]
		t.held, _ = s.opened(id.Bytes, &row) // if it can't be read, its caller alone meets that error
		t.turn.Behind = behind
		return nil
	}
}

// distinct returns the first item of each claim, in order and by claim.
func distinct[T any](all []*T, id func(*T) dedup.ClaimID) ([]*T, map[dedup.ClaimID]*T) {
	first, byID := make([]*T, 0, len(all)), make(map[dedup.ClaimID]*T, len(all))
	for _, one := range all {
		if byID[id(one)] == nil {
			first, byID[id(one)] = append(first, one), one
		}
	}
	return first, byID
}

// column returns one value of each item, for an array parameter.
func column[T, V any](all []*T, of func(*T) V) []V {
	values := make([]V, len(all))
	for i, one := range all {
		values[i] = of(one)
	}
	return values
}
