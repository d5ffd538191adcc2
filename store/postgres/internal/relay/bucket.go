package relay

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// bucketStatements manage the owners and cursors of buckets.
type bucketStatements struct {
	origin, renew, forget, rejoin, take, inherit string
	leased, save, release, leave, gone, states   string
	refuses, steady                              string
}

func newBucketStatements(in func(string) string) bucketStatements {
	return bucketStatements{
		origin: in(readOrigin), renew: in(renewRelay), forget: in(forgetRelays), rejoin: in(rejoinBuckets),
		take: in(takeBuckets), inherit: in(inheritCursors), leased: in(leasedBuckets), save: in(saveCursors), release: in(releaseBucket), leave: in(leaveBuckets), gone: in(forgetRelay),
		states: in(bucketStates), refuses: in(refusesRelays), steady: in(renewSteady),
	}
}

// lockBuckets makes relays take turns when they share out buckets.
const lockBuckets = `SELECT pg_advisory_xact_lock($1)`

// positions is the view outbox_position for a relay's frequent statements: it needs no settings for the planner. Other
// roles may read only the view.
const positions = `(
  SELECT latest.*
  FROM oncebox.outbox_bucket AS bucket
  CROSS JOIN LATERAL (
    SELECT cursor.* FROM oncebox.outbox_cursor AS cursor` + db.ByIndex + `
    WHERE cursor.bucket = bucket.bucket
    ORDER BY cursor.epoch DESC, cursor.id DESC LIMIT 1
  ) AS latest
) AS position`

// numberedHere reports whether the stored transaction IDs belong to this cluster, and every bucket has a cursor.
//
// pg_upgrade changes the system identifier but keeps transaction IDs, so a tick's xid still equals its
// xmin. Any other copy writes the rows in new transactions.
const numberedHere = sameCluster + ` AND 16 = (SELECT count(*) FROM oncebox.outbox_position WHERE` + notAhead + `)`

const sameCluster = `
  (
    origin.system_identifier = (SELECT system_identifier FROM pg_control_system())
    OR (SELECT bool_and(tick.xid::text::bigint & 4294967295 = tick.xmin::text::bigint) FROM oncebox.outbox_tick AS tick WHERE tick.xid <> '0') IS TRUE
  )`

const notAhead = ` greatest(pg_snapshot_xmax(prev), pg_snapshot_xmax(cur)) <= pg_snapshot_xmax(pg_current_snapshot())`

const readOrigin = `SELECT origin.id::text,` + numberedHere + ` FROM oncebox.outbox_origin AS origin`

const renewRelay = `
INSERT INTO oncebox.outbox_relay (relay, alive_until)
VALUES ($1, oncebox.clock() + make_interval(secs => least($2::float8, 82800)))
ON CONFLICT ON CONSTRAINT outbox_relay_once
DO UPDATE SET alive_until = excluded.alive_until`

// alive selects the relays that hold a lease. A lease that ends more than a day from now came from a
// wrong clock and is ignored, or a dead relay would keep its buckets until then. A live relay takes
// them again. No lease is therefore granted for that long.
const (
	alive       = ` alive_until > oncebox.clock() AND` + aliveInTime
	aliveInTime = ` alive_until < oncebox.clock() + interval '1 day'`
)

const forgetRelays = `
DELETE FROM oncebox.outbox_relay
WHERE alive_until < oncebox.clock() - interval '1 minute' OR NOT` + aliveInTime

// nextEpoch exceeds every epoch that brokers remember, even after a backup was restored.
const nextEpoch = `greatest(epoch + 1, extract(epoch FROM oncebox.clock())::bigint)`

// rejoinBuckets fences the relay's own previous session.
const rejoinBuckets = `
UPDATE oncebox.outbox_bucket
SET epoch = ` + nextEpoch + `
WHERE owner = $1`

// relayShare is how many buckets a relay should hold: an equal share, with the remainder going to the first relays.
const relayShare = `
  SELECT 16 / greatest(count(*), 1) + (count(*) FILTER (WHERE relay < $1) < 16 % greatest(count(*), 1))::int AS buckets
  FROM oncebox.outbox_relay
  WHERE` + alive

const takeBuckets = `
WITH share AS (` + relayShare + `
), free AS (
  SELECT bucket
  FROM oncebox.outbox_bucket
  WHERE owner IS NULL OR NOT EXISTS (
    SELECT FROM oncebox.outbox_relay WHERE relay = owner AND` + alive + `
  )
  ORDER BY bucket
  LIMIT greatest(0, (SELECT buckets FROM share) - (SELECT count(*) FROM oncebox.outbox_bucket WHERE owner = $1))
)
UPDATE oncebox.outbox_bucket AS taken
SET owner = $1, epoch = ` + nextEpoch + `
FROM free
WHERE taken.bucket = free.bucket`

// inheritCursors copies the cursors of newly taken buckets to their new epoch, so that they supersede
// anything the former owner still saves.
const inheritCursors = `
INSERT INTO oncebox.outbox_cursor (bucket, epoch, prev, cur, last_id, high_id, mark, ahead, known_at)
SELECT bucket.bucket, bucket.epoch, prev, cur, last_id, high_id, mark, ahead, known_at
FROM oncebox.outbox_bucket AS bucket
JOIN oncebox.outbox_position AS position ON position.bucket = bucket.bucket
WHERE bucket.owner = $1 AND position.epoch < bucket.epoch`

// thisServer identifies one run of a server. It is the same in all sessions, whatever their time zone.
const thisServer = ` (1000000 * extract(epoch FROM pg_postmaster_start_time()))::bigint::text`

const leasedBuckets = `
WITH share AS (` + relayShare + `
)
SELECT bucket.bucket, bucket.epoch, prev::text, coalesce(cur::text, ''), last_id, high_id, mark, ahead,
       extract(epoch FROM oncebox.clock() - known_at)::float8, share.buckets,` + thisServer + `
FROM share
LEFT JOIN oncebox.outbox_bucket AS bucket ON bucket.owner = $1
LEFT JOIN ` + positions + ` ON position.bucket = bucket.bucket
ORDER BY bucket.bucket`

// Lease renews the relay's leases and acquires its share of the buckets; see [store.Outbox].
func (s *Store) Lease(ctx context.Context, request store.LeaseRequest) (lease store.Lease, err error) {
	if request.For < time.Second {
		return lease, fmt.Errorf("lease buckets: For: %v is less than a second", request.For)
	}
	relay, length := db.UUIDOf(request.Relay), db.Seconds(request.For)
	ours, incarnation, end := false, "", time.Now().Add(request.For)
	if steady, enough, err := s.renewSteadily(ctx, request); err != nil {
		return lease, db.Unavailable("lease buckets", err)
	} else if enough {
		s.noteLease(steady, end)
		return steady, nil
	}
	calls := []db.Call{
		{SQL: s.sql.bucket.origin, Each: func(scan func(...any) error) error { return scan(&lease.Origin, &ours) }},
		{SQL: lockBuckets, Args: []any{s.bucketsLock()}, Each: db.SkipRow},
		{SQL: s.sql.bucket.renew, Args: []any{relay, length}},
		{SQL: s.sql.bucket.forget},
	}
	if request.Fresh {
		calls = append(calls, db.Call{SQL: s.sql.bucket.rejoin, Args: []any{relay}})
	}
	calls = append(calls, db.Call{SQL: s.sql.bucket.take, Args: []any{relay}}, db.Call{SQL: s.sql.bucket.inherit, Args: []any{relay}})
	if len(request.Idle) > 0 {
		calls = append(calls, s.save(request.Idle...))
	}
	calls = append(calls, db.Call{SQL: s.sql.bucket.leased, Args: []any{relay}, Each: func(scan func(...any) error) error {
		return scanLeased(scan, request.Relay, &lease, &incarnation)
	}})
	if len(request.Unparked) > 0 {
		calls = append(calls, s.unparked(request.Unparked, &lease))
	}
	if err := s.db.Pipeline(ctx, calls...); err != nil {
		return store.Lease{}, db.Unavailable("lease buckets", err)
	}
	if lease.Origin == "" {
		return store.Lease{}, errors.New("lease buckets: outbox_origin is empty")
	}
	if !ours {
		return store.Lease{}, fmt.Errorf("lease buckets: %w", store.ErrRestored)
	}
	for _, cursor := range request.Idle {
		if cursor.Incarnation != "" && cursor.Incarnation != incarnation {
			return store.Lease{}, fmt.Errorf("lease buckets: %w: they were leased from a server that was started again or is another one", store.ErrUnavailable)
		}
	}
	s.db.NoteOrigin(ctx, lease.Origin)
	s.noteLease(lease, end)
	return lease, nil
}

func scanLeased(scan func(...any) error, relay store.RelayID, lease *store.Lease, incarnation *string) error {
	var (
		bucket, ahead       *int
		epoch, last, high   *int64
		prev, current, mark *string
		ago                 *float64
	)
	if err := scan(&bucket, &epoch, &prev, &current, &last, &high, &mark, &ahead, &ago, &lease.Share, incarnation); err != nil {
		return err
	}
	if bucket == nil {
		return nil // it holds none
	}
	lease.Buckets = append(lease.Buckets, store.LeasedBucket{
		Cursor: store.Cursor{
			Bucket: *bucket, Relay: relay, Epoch: *epoch, Prev: *prev, Cur: *current, Last: *last, High: *high, Mark: *mark, Ahead: *ahead,
			Incarnation: *incarnation,
		},
		SavedAgo: time.Duration(*ago * float64(time.Second)),
	})
	return nil
}

// saveCursors writes nothing for a bucket whose lease is lost or came from another server: a replica promoted behind
// a pooler continues from its own counters.
//
// Invariant: it takes no lock. In a concurrent takeover, the former owner's row has a lower epoch than all of
// the new owner's, so it is never read. Writes that must not happen at all in that case follow holdBucket.
//
// Its only argument is JSON, whose length the planner does not look at. So one plan serves all calls.
const saveCursors = insertCursors + ` RETURNING bucket`

const insertCursors = `
INSERT INTO oncebox.outbox_cursor (bucket, epoch, prev, cur, last_id, high_id, mark, ahead, known_at)
SELECT given.bucket, given.epoch, given.prev, given.cur, given.last, given.high, given.mark, given.ahead, CASE
  WHEN given.ahead >= 0 THEN oncebox.clock()
  ELSE (
    SELECT known_at FROM oncebox.outbox_cursor AS cursor` + db.ByIndex + `
    WHERE cursor.bucket = given.bucket
    ORDER BY cursor.epoch DESC, cursor.id DESC LIMIT 1
  )
END
FROM json_to_recordset($1::text::json) AS given (
  bucket smallint, relay uuid, epoch bigint, prev pg_snapshot, cur pg_snapshot, last bigint, high bigint, mark text, ahead int, server text
)
JOIN oncebox.outbox_bucket AS held ON held.bucket = given.bucket AND held.owner = given.relay AND held.epoch = given.epoch
WHERE pg_snapshot_xmax(coalesce(given.cur, given.prev)) <= pg_snapshot_xmax(pg_current_snapshot())
  AND given.server IN ('',` + thisServer + `)`

// givenCursor is a row of the argument of saveCursors and readPages.
type givenCursor struct {
	Bucket int    `json:"bucket"`
	Relay  string `json:"relay,omitempty"`
	Epoch  int64  `json:"epoch"`
	Prev   string `json:"prev"`
	Cur    string `json:"cur,omitempty"`
	Last   int64  `json:"last"`
	High   int64  `json:"high"`
	Mark   string `json:"mark"`
	Ahead  int    `json:"ahead"`
	Server string `json:"server"`
}

func asArgument(cursors []givenCursor) string {
	encoded, _ := json.Marshal(cursors) // strings and numbers never fail
	return string(encoded)
}

func (s *Store) save(cursors ...store.Cursor) db.Call {
	given := make([]givenCursor, len(cursors))
	for i, c := range cursors {
		given[i] = givenCursor{c.Bucket, hex.EncodeToString(c.Relay[:]), c.Epoch, c.Prev, c.Cur, c.Last, c.High, c.Mark, c.Ahead, c.Incarnation}
	}
	return db.Call{SQL: s.sql.bucket.save, Args: []any{asArgument(given)}, Each: db.SkipRow}
}

// saveRound is a [rounds.Save]. It also records a tick if one is due, which then needs no transaction of its own.
func (s *Store) saveRound(ctx context.Context, cursors []store.Cursor) (lost []int, err error) {
	held, call := make(map[int]bool), s.save(cursors...)
	call.Each = func(scan func(...any) error) error {
		var bucket int
		err := scan(&bucket)
		held[bucket] = true
		return err
	}
	if err := s.db.Pipeline(ctx, pageSettings, db.Call{SQL: s.sql.window.ticked, Each: db.SkipRow}, db.Call{SQL: s.sql.window.tick}, call); err != nil {
		return nil, db.Unavailable("save cursor", err)
	}
	for _, one := range cursors {
		if !held[one.Bucket] {
			lost = append(lost, one.Bucket)
		}
	}
	return lost, nil
}

// fence returns a call that sets held if its statement returns a row.
func fence(write db.Call, held *bool) db.Call {
	write.Each = func(func(...any) error) error { *held = true; return nil }
	return write
}

// Save stores a cursor; see [store.Outbox].
func (s *Store) Save(ctx context.Context, cursor store.Cursor) error {
	held := false
	if err := s.db.Pipeline(ctx, fence(s.save(cursor), &held)); err != nil {
		return db.Unavailable("save cursor", err)
	}
	if !held {
		return fmt.Errorf("save cursor: %w", store.ErrLeaseLost)
	}
	return nil
}

const releaseBucket = `
UPDATE oncebox.outbox_bucket
SET owner = NULL
WHERE bucket = $1 AND owner = $2 AND epoch = $3`

// Release saves a cursor and releases its bucket; see [store.Outbox].
func (s *Store) Release(ctx context.Context, cursor store.Cursor) error {
	s.noteRelease()
	held := false
	release := db.Call{SQL: s.sql.bucket.release, Args: []any{cursor.Bucket, db.UUIDOf(cursor.Relay), cursor.Epoch}}
	if err := s.db.Pipeline(ctx, fence(s.save(cursor), &held), release); err != nil {
		return db.Unavailable("release bucket", err)
	}
	if !held {
		return fmt.Errorf("release bucket: %w", store.ErrLeaseLost)
	}
	return nil
}

const leaveBuckets = `
UPDATE oncebox.outbox_bucket
SET owner = NULL
WHERE owner = $1`

const forgetRelay = `DELETE FROM oncebox.outbox_relay WHERE relay = $1`

// Leave releases all of a relay's buckets and unregisters it; see [store.Outbox].
func (s *Store) Leave(ctx context.Context, relay store.RelayID) error {
	s.noteRelease()
	args := []any{db.UUIDOf(relay)}
	return db.Unavailable("leave", s.db.Pipeline(ctx,
		db.Call{SQL: s.sql.bucket.leave, Args: args}, db.Call{SQL: s.sql.bucket.gone, Args: args}))
}

func (s *Store) bucketsLock() int64 {
	sum := sha256.Sum256([]byte("oncebox buckets 1\x00" + s.db.Schema))
	return int64(binary.BigEndian.Uint64(sum[:]))
}
