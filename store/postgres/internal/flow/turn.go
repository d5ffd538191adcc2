package flow

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Asks reports whether a claim has a question about its turn.
func Asks(claim store.Claim) bool { return claim.Lane != [16]byte{} || claim.Entity != [16]byte{} }

// Statements around the insert of a claim. They answer only if it was taken. $id, $lane, $entity and $version follow its
// own parameters.
const (
	// claimInLane only asks whether the trail has the claim; see [Doubt]. The server sets up every part of a plan on each
	// run, and db.WasDropped has many.
	claimInLane = `
WITH claimed AS ($claim)
SELECT ` + db.InUse + `$lane` + db.InUseEnd + `, ` + inTrail + `ARRAY[$id::uuid]` + inTrailEnd + `
FROM claimed`

	// claimVersion locks the entity's row, also if the version is stale, so that it stays so.
	claimVersion = `
WITH claimed AS ($claim), raised AS (
  INSERT INTO oncebox.inbox_version AS applied (entity, consumer, version)
  SELECT $entity, consumer, $version
  FROM claimed
  WHERE NOT ` + db.WasDropped + keepHigher + `
  RETURNING version
)
SELECT ` + db.InUse + `$lane` + db.InUseEnd + ` AND EXISTS (SELECT FROM raised),
       coalesce((SELECT version > $version FROM raised), true)
FROM claimed`

	// inTrail and inTrailEnd stand around an array of claims, and are true if the trail has one of them.
	inTrail    = `((SELECT claim_id FROM oncebox.claim_audit` + db.ByIndex + ` WHERE claim_id = ANY (`
	inTrailEnd = `) ORDER BY claim_id LIMIT 1) IS NOT NULL)`

	keepHigher = `
  ON CONFLICT ON CONSTRAINT inbox_version_once
  DO UPDATE SET version = greatest(applied.version, excluded.version)`
)

// around identifies a statement that was built around another.
type around struct{ outer, inner string }

// wrap builds a statement around another one that has so many parameters. If outer ends in $conflict, the other's ON CONFLICT
// clause moves there.
func (s *Store) wrap(outer, inner string, parameters int, names ...string) string {
	ready, known := s.texts.Load(around{outer, inner})
	if !known {
		text := outer
		for i, name := range names {
			text = strings.ReplaceAll(text, name, "$"+strconv.Itoa(parameters+1+i))
		}
		before, after, _ := strings.Cut(text, "$claim")
		after, moves := strings.CutSuffix(after, "$conflict")
		end := len(inner)
		if moves {
			end = strings.LastIndex(inner, "ON CONFLICT")
		}
		ready, _ = s.texts.LoadOrStore(around{outer, inner}, s.db.In(before)+inner[:end]+s.db.In(after)+inner[end:])
	}
	sql, _ := ready.(string)
	return sql
}

// ClaimCall returns the call of an insert that returns the column consumer if it has taken the claim. The claim's
// questions are answered by the same statement, unless there is a [Doubt].
func ClaimCall(s *Store, claim store.Claim, insert string, args []any, taken *bool, turn *store.Turn) db.Call {
	if !Asks(claim) {
		return db.Call{SQL: insert, Args: args, Each: db.NoteRow(taken)}
	}
	each := func(scan func(...any) error) error {
		*taken = true
		return scan(&turn.Behind, &turn.Stale)
	}
	if claim.Entity == ([16]byte{}) {
		return db.Call{SQL: s.wrap(claimInLane, insert, len(args), "$id", "$lane"), Args: append(slices.Clip(args), db.UUIDOf(claim.ID), orNull(claim.Lane)), Each: each}
	}
	return db.Call{
		SQL:  s.wrap(claimVersion, insert, len(args), "$id", "$lane", "$entity", "$version"),
		Args: append(slices.Clip(args), db.UUIDOf(claim.ID), orNull(claim.Lane), db.UUIDOf(claim.Entity), claim.Version), Each: each,
	}
}

// ifItsTurn adds to the conditions of an insert.
const ifItsTurn = `$claim
  AND NOT ` + db.InUse + `$lane` + db.InUseEnd + `
  AND NOT ` + inTrail + `ARRAY[$id::uuid]` + inTrailEnd + `
$conflict`

// InTurn returns the call of an insert that takes the claim only if it is certainly its turn, and does not say why not. That costs
// the server less than [ClaimCall]. The claim must have no entity, and the insert must have a WHERE clause before its ON CONFLICT.
func InTurn(s *Store, claim store.Claim, insert string, args []any) db.Call {
	if !Asks(claim) {
		return db.Call{SQL: insert, Args: args}
	}
	return db.Call{SQL: s.wrap(ifItsTurn, insert, len(args), "$id", "$lane"), Args: append(slices.Clip(args), db.UUIDOf(claim.ID), db.UUIDOf(claim.Lane))}
}

var wasDropped = `SELECT ` + strings.ReplaceAll(db.WasDropped, "$id", "$1")

// Doubt returns the call that must follow [ClaimCall] before its turn is used. There is none unless an operator has
// dealt with the claim.
func Doubt(s *Store, claim store.Claim, turn *store.Turn) (_ db.Call, doubts bool) {
	if claim.Entity != ([16]byte{}) || !Asks(claim) || !turn.Stale {
		return db.Call{}, false
	}
	return s.call(wasDropped, func(scan func(...any) error) error {
		err := scan(&turn.Stale)
		turn.Behind = turn.Behind && !turn.Stale
		return err
	}, db.UUIDOf(claim.ID)), true
}

// settleVersion stands around a statement that returns the column consumer if it has settled a record.
const settleVersion = `
WITH settled AS ($claim)
INSERT INTO oncebox.inbox_version AS applied (entity, consumer, version)
SELECT $entity, consumer, $version
FROM settled` + keepHigher + `
RETURNING version`

// RaisingCall returns a call that settles a record, and raises the version of its entity unless it had no effect. The
// call sets applied to the entity's version.
func RaisingCall(s *Store, settle db.Call, ending store.Ending, applied *int64) db.Call {
	if ending.Entity == ([16]byte{}) || ending.Class != "" && ending.Class != dedup.ClassIndeterminate {
		return settle
	}
	return db.Call{
		SQL:  s.wrap(settleVersion, settle.SQL+", consumer", len(settle.Args), "$entity", "$version"),
		Args: append(slices.Clip(settle.Args), db.UUIDOf(ending.Entity), ending.Version),
		Each: func(scan func(...any) error) error { return scan(applied) },
	}
}

// Batch answers the questions of a batch's claims. Its zero value has had none.
type Batch struct {
	of      *Store
	claims  []store.Claim
	behind  map[[16]byte]bool
	dropped map[[16]byte]bool // by claim
	applied map[[16]byte]int64
	turns   []store.Turn
	raises  map[int]bool // the claims that were taken, and have an entity

	consumer int16
}

// lanesInUse searches for each lane; a join could be planned to read the whole table. The first condition is
// evaluated once, and mostly saves those searches.
const lanesInUse = `
SELECT asked
FROM unnest($1::uuid[]) AS asked
WHERE (SELECT lane FROM oncebox.inbox_deferred` + db.ByIndex + ` WHERE lane = ANY ((SELECT $1)::uuid[]) ORDER BY lane LIMIT 1) IS NOT NULL
  AND ` + db.InUse + `asked` + db.InUseEnd

var droppedAmong = `
SELECT asked
FROM unnest($1::uuid[]) AS asked
WHERE ` + inTrail + `(SELECT $1)::uuid[]` + inTrailEnd + `
  AND ` + strings.ReplaceAll(db.WasDropped, "$id", "asked")

// lockVersions takes the rows in one order, so that batches can't deadlock on them. The lowest version stands for none.
const lockVersions = `
INSERT INTO oncebox.inbox_version AS applied (entity, consumer, version)
SELECT DISTINCT entity, $2::smallint, $3::bigint
FROM unnest($1::uuid[]) AS entity
ORDER BY entity` + keepHigher + `
RETURNING entity, version`

// Ask returns the calls that go with the claims of a batch, in its transaction.
func (b *Batch) Ask(s *Store, claims []store.Claim, consumer int16) (calls []db.Call) {
	if !slices.ContainsFunc(claims, Asks) {
		return nil
	}
	*b = Batch{
		of: s, claims: claims, consumer: consumer,
		behind: make(map[[16]byte]bool), dropped: make(map[[16]byte]bool), applied: make(map[[16]byte]int64), raises: make(map[int]bool),
	}
	var inLanes, lanes, entities []dedup.ClaimID
	for _, one := range claims {
		if one.Lane != ([16]byte{}) {
			inLanes, lanes = append(inLanes, one.ID), append(lanes, one.Lane)
		}
		if one.Entity != ([16]byte{}) {
			entities = append(entities, one.Entity)
		}
	}
	var id pgtype.UUID
	if len(lanes) > 0 {
		calls = append(calls, s.call(lanesInUse, func(scan func(...any) error) error {
			err := scan(&id)
			b.behind[id.Bytes] = true
			return err
		}, db.UUIDArray(lanes)), s.call(droppedAmong, func(scan func(...any) error) error {
			err := scan(&id)
			b.dropped[id.Bytes] = true
			return err
		}, db.UUIDArray(inLanes)))
	}
	if len(entities) > 0 {
		calls = append(calls, s.call(lockVersions, func(scan func(...any) error) error {
			var version int64
			err := scan(&id, &version)
			b.applied[id.Bytes] = version
			return err
		}, db.UUIDArray(entities), consumer, int64(math.MinInt64)))
	}
	return calls
}

// Decide gives each claim its turn, once it is known which were not taken.
func (b *Batch) Decide(held []*store.Held) {
	b.turns = make([]store.Turn, len(b.claims))
	for number, one := range b.claims {
		if held[number] != nil {
			continue
		}
		b.turns[number] = store.Turn{Behind: b.behind[one.Lane] && !b.dropped[one.ID], Stale: b.dropped[one.ID]}
		if one.Entity != ([16]byte{}) && !b.dropped[one.ID] {
			b.turns[number].Stale = b.applied[one.Entity] > one.Version
			b.applied[one.Entity], b.raises[number] = max(b.applied[one.Entity], one.Version), true
		}
	}
}

// AllStale reports whether every claim that was taken is stale.
func (b *Batch) AllStale(held []*store.Held) bool {
	for number, one := range held {
		if one == nil && !b.Turn(number).Stale {
			return false
		}
	}
	return true
}

// Turn returns the turn of a claim; see [store.Turns].
func (b *Batch) Turn(claim int) store.Turn {
	if claim >= len(b.turns) {
		return store.Turn{}
	}
	return b.turns[claim]
}

const raiseVersions = `
INSERT INTO oncebox.inbox_version AS applied (entity, consumer, version)
SELECT entity, $3::smallint, max(version)
FROM unnest($1::uuid[], $2::bigint[]) AS asked (entity, version)
GROUP BY entity` + keepHigher

// Raise returns the calls that go before COMMIT, given the claims that were dropped.
func (b *Batch) Raise(dropped []int) []db.Call {
	for _, number := range dropped {
		delete(b.raises, number)
	}
	if len(b.raises) == 0 {
		return nil
	}
	var entities []dedup.ClaimID
	var versions db.TextArray
	for number := range b.raises {
		entities = append(entities, b.claims[number].Entity)
		versions.Add(strconv.AppendInt(nil, b.claims[number].Version, 10))
	}
	return []db.Call{b.of.call(raiseVersions, nil, db.UUIDArray(entities), versions.End(), b.consumer)}
}

const appliedVersion = `
SELECT version
FROM oncebox.inbox_version` + db.ByIndex + `
WHERE entity = ANY (ARRAY[$1::uuid]) AND version > $2
ORDER BY entity
LIMIT 1`

// AppliedVersion returns the highest version applied to an entity; see [store.Versioned].
func (s *Store) AppliedVersion(ctx context.Context, entity [16]byte) (version int64, has bool, err error) {
	read := s.call(appliedVersion, nil, db.UUIDOf(entity), int64(math.MinInt64))
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, read.SQL, read.Args, &version) })
	if errors.Is(err, db.ErrNoRows) {
		return 0, false, nil
	}
	return version, err == nil, db.Unavailable("read version", err)
}

const swapCaller = `
INSERT INTO oncebox.inbox_version AS applied (entity, consumer, version, caller)
VALUES ($1, $2, $3, $5)
ON CONFLICT ON CONSTRAINT inbox_version_once
DO UPDATE SET caller = CASE coalesce(applied.caller, $4) WHEN $4 THEN excluded.caller ELSE applied.caller END
RETURNING caller, version`

// SwapCaller changes the caller of an entity; see [store.Versioned].
func (s *Store) SwapCaller(ctx context.Context, claim store.Claim, former, next string) (caller string, turn store.Turn, err error) {
	consumer, err := s.db.Register(ctx, claim.Consumer)
	if err != nil {
		return "", turn, err
	}
	var applied int64
	read := func(scan func(...any) error) error { return scan(&caller, &applied) }
	err = s.db.Pipeline(ctx, s.call(swapCaller, read, db.UUIDOf(claim.Entity), consumer.ID, int64(math.MinInt64), former, next))
	return caller, store.Turn{Stale: applied > claim.Version}, db.Unavailable("swap caller", err)
}
