// Package flow keeps what lets many keys flow past each other: deferred messages (deferred.go, and letters.go for those
// of dead letters), the questions that go with a claim (turn.go), the marks of runs (runs.go), and what operators see
// of it (reading.go, stale.go). Its tables are those of migrations 10 and 12.
package flow

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Store keeps deferred messages, versions and runs. Its exported methods are public: package postgres embeds it.
type Store struct {
	db     *db.DB
	narrow *atomic.Bool // the database may refuse characters beyond ASCII
	texts  *sync.Map    // statements with the schema put in
}

// New returns that part of a database.
func New(on *db.DB, narrow *atomic.Bool) Store {
	return Store{db: on, narrow: narrow, texts: new(sync.Map)}
}

// call returns a statement with the schema put in.
func (s *Store) call(text string, each func(func(...any) error) error, args ...any) db.Call {
	ready, known := s.texts.Load(text)
	if !known {
		ready, _ = s.texts.LoadOrStore(text, s.db.In(text))
	}
	sql, _ := ready.(string)
	return db.Call{SQL: sql, Args: args, Each: each}
}

func (s *Store) encode(text string) string {
	if s.narrow.Load() {
		return db.EncodeASCII(text)
	}
	return db.EncodeText(text)
}

// sourceOf returns the column source.
func sourceOf(consumer, topic string) pgtype.UUID {
	sum := sha256.Sum256([]byte(dedup.JoinParts("oncebox source 1", consumer, topic)))
	return db.UUIDOf([16]byte(sum[:16]))
}

func orNull(id [16]byte) pgtype.UUID { return pgtype.UUID{Bytes: id, Valid: id != [16]byte{}} }

// lockLane orders all changes to which row of a lane is the first. The statement after it sees those before. The
// transaction's COMMIT waits for the disk, since a row may be the only copy, and a frozen process loses the lock. Its
// statements use indexes, whatever the size of the table when they were planned.
const lockLane = `
SELECT set_config('idle_in_transaction_session_timeout', '10s', true), set_config('enable_seqscan', 'off', true),
       set_config('synchronous_commit', CASE setting WHEN 'off' THEN 'on' ELSE setting END, true), pg_advisory_xact_lock($1)
FROM current_setting('synchronous_commit') AS setting`

func (s *Store) lock(lane [16]byte) db.Call {
	return db.Call{SQL: lockLane, Args: []any{db.OrderingLock(s.db.Schema, "\x00lane"+string(lane[:]))}, Each: db.SkipRow}
}

// wakeLane makes the first row of a lane due, unless it is due already or holds the lane.
const wakeLane = `
UPDATE oncebox.inbox_deferred
SET due = oncebox.clock()
WHERE id = (SELECT id FROM oncebox.inbox_deferred WHERE lane = $1 ORDER BY n LIMIT 1) AND due IS NULL AND letter IS NULL`

// insertDeferred is followed by what to do with a row that is there.
const insertDeferred = `
INSERT INTO oncebox.inbox_deferred AS deferred
  (id, lane, source, consumer, claim_id, stamp, place, broker, topic, message_id, metadata, payload, letter, redriven, due)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14,
  CASE WHEN $13::uuid IS NULL AND NOT EXISTS (SELECT FROM oncebox.inbox_deferred WHERE lane = $2)
    THEN oncebox.clock() + make_interval(secs => $15) END)
ON CONFLICT ON CONSTRAINT inbox_deferred_once`

// deferMessage writes also if the row is there, so that its COMMIT waits for replicas: the message is acked next.
const deferMessage = insertDeferred + `
DO UPDATE SET at = deferred.at
RETURNING due IS NOT NULL`

// row is a message with how it is stored.
type row struct {
	store.Deferred
	consumer int16
	letter   [16]byte
	redriven bool
	delay    time.Duration
	sealed   bool // it comes from an encrypted letter
}

// insert returns a statement that begins with insertDeferred.
func (s *Store) insert(text string, each func(func(...any) error) error, r row) (db.Call, error) {
	metadata, payload, err := s.db.Content(seal.Deferred(r.ID), r.Metadata, r.Payload, s.encode, r.sealed)
	return s.call(text, each,
		db.UUIDOf(r.ID), db.UUIDOf(r.Lane), sourceOf(r.Consumer.Name, r.Topic), r.consumer, orNull(r.ClaimID),
		pgtype.Timestamptz{Time: r.Stamp, Valid: !r.Stamp.IsZero()}, r.Place, s.encode(r.Broker), s.encode(r.Topic), s.encode(r.MessageID),
		metadata, payload, orNull(r.letter), r.redriven, db.Seconds(max(r.delay, 0)),
	), err
}

// Defer stores a message at the end of its lane; see [store.Deferring].
func (s *Store) Defer(ctx context.Context, message store.Deferred, delay time.Duration) (first bool, err error) {
	if err := message.Validate(); err != nil {
		return false, fmt.Errorf("defer message: %w", err)
	}
	consumer, err := s.db.Register(ctx, message.Consumer)
	if err != nil {
		return false, err
	}
	insert, err := s.insert(deferMessage, func(scan func(...any) error) error { return scan(&first) }, row{Deferred: message, consumer: consumer.ID, delay: delay})
	if err == nil {
		err = s.db.Pipeline(ctx, s.lock(message.Lane), insert)
	}
	return first, db.Unavailable("defer message", err)
}

// takeDeferred gives a stamp to a row from before its consumer's claims were distrusted: a restore may have brought it
// back after it had run.
const takeDeferred = `
WITH taken AS (
  SELECT id, due, lease
  FROM oncebox.inbox_deferred
  WHERE source = $1 AND due <= (SELECT oncebox.clock())
  ORDER BY due
  LIMIT $2
  FOR UPDATE SKIP LOCKED
), leased AS (
  UPDATE oncebox.inbox_deferred AS deferred
  SET due = oncebox.clock() + make_interval(secs => $3), lease = $4
  WHERE id = ANY (ARRAY(SELECT id FROM taken))
  RETURNING id, lane, claim_id, at, place, redriven, broker, message_id, metadata, payload,
            coalesce(stamp, (SELECT deferred.at FROM oncebox.consumer WHERE consumer.id = deferred.consumer AND distrusted > deferred.at)) AS stamp
)
SELECT id, lane, claim_id, at, stamp, place, redriven, taken.lease IS NOT NULL, broker, message_id, metadata::text, payload
FROM leased
JOIN taken USING (id)
ORDER BY taken.due`

const nextDue = `
SELECT extract(epoch FROM due - oncebox.clock())::float8
FROM oncebox.inbox_deferred
WHERE source = $1 AND due IS NOT NULL
ORDER BY due
LIMIT 1`

// alongIndexes is db.PageSettings for statements that sort a few rows. Their cost would otherwise be high enough to
// have them compiled.
const alongIndexes = `
SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`

// TakeDeferred takes messages that are due; see [store.Deferring].
func (s *Store) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) (taken []store.Due, next time.Duration, err error) {
	if limit < 1 || lease <= 0 {
		return nil, 0, fmt.Errorf("take deferred messages: limit, lease: %d, %v: one is not positive", limit, lease)
	}
	var token [16]byte
	_, _ = rand.Read(token[:]) // never fails
	source, seconds := sourceOf(of.Consumer.Name, of.Topic), lease.Seconds()
	err = s.db.Pipeline(ctx, db.Call{SQL: alongIndexes, Each: db.SkipRow},
		s.call(takeDeferred, func(scan func(...any) error) error {
			one, err := s.scanDue(scan)
			one.Consumer, one.Topic, one.Lease = of.Consumer, of.Topic, token
			taken = append(taken, one)
			return err
		}, source, limit, db.Seconds(lease), db.UUIDOf(token)),
		s.call(nextDue, func(scan func(...any) error) error { return scan(&seconds) }, source))
	if err != nil {
		return nil, 0, db.Unavailable("take deferred messages", err)
	}
	return taken, db.Duration(min(max(seconds, 0), lease.Seconds())), nil
}

func (s *Store) scanDue(scan func(...any) error) (one store.Due, err error) {
	var id, lane, claim pgtype.UUID
	var stamp *time.Time
	var metadata string
	err = scan(&id, &lane, &claim, &one.At, &stamp, &one.Place, &one.Redriven, &one.Again, &one.Broker, &one.MessageID, &metadata, &one.Payload)
	if err != nil {
		return one, err
	}
	one.ID, one.Lane, one.ClaimID, one.Stamp = id.Bytes, lane.Bytes, claim.Bytes, db.OrZero(stamp)
	var texts [2]error
	one.Broker, texts[0] = db.DecodeText(one.Broker)
	one.MessageID, texts[1] = db.DecodeText(one.MessageID)
	one.Metadata, one.Payload, err = s.db.OpenContent(seal.Deferred(one.ID), metadata, one.Payload)
	if errors.Is(err, store.ErrUnreadable) {
		one.Unreadable, err = err, nil
	}
	return one, errors.Join(append(texts[:], err)...)
}

const returnDeferred = `
UPDATE oncebox.inbox_deferred
SET due = oncebox.clock() + make_interval(secs => $3), lease = NULL
WHERE id = $1 AND lease = $2`

// ReturnDeferred makes a message due again later; see [store.Deferring].
func (s *Store) ReturnDeferred(ctx context.Context, message store.Due, delay time.Duration) error {
	err := s.db.Pipeline(ctx, db.Call{SQL: alongIndexes, Each: db.SkipRow},
		s.call(returnDeferred, nil, db.UUIDOf(message.ID), db.UUIDOf(message.Lease), db.Seconds(max(delay, 0))))
	return db.Unavailable("return deferred message", err)
}

const finishDeferred = `DELETE FROM oncebox.inbox_deferred WHERE id = $1 AND lease = $2`

// FinishDeferred deletes a message; see [store.Deferring].
func (s *Store) FinishDeferred(ctx context.Context, message store.Due) error {
	err := s.db.Pipeline(ctx, s.lock(message.Lane),
		s.call(finishDeferred, nil, db.UUIDOf(message.ID), db.UUIDOf(message.Lease)), s.call(wakeLane, nil, db.UUIDOf(message.Lane)))
	return db.Unavailable("finish deferred message", err)
}

// noteRetrier returns a row for one caller in each interval.
const noteRetrier = `
INSERT INTO oncebox.inbox_retrier AS retrier (source, consumer, topic)
VALUES ($1, $2, $3)
ON CONFLICT ON CONSTRAINT inbox_retrier_once
DO UPDATE SET at = excluded.at
WHERE retrier.at NOT BETWEEN excluded.at - make_interval(secs => $4) AND excluded.at + interval '1 minute'
RETURNING consumer`

// countDeferred counts up to $2 rows with a claim, and up to $3 further ones. Their order takes it along an index in
// which it meets no others.
const countDeferred = `
SELECT claimed, (SELECT count(*) FROM (SELECT FROM oncebox.inbox_deferred WHERE consumer = $1 LIMIT claimed + $3) AS own) - claimed
FROM (
  SELECT count(*) AS claimed
  FROM (SELECT FROM oncebox.inbox_deferred WHERE consumer = $1 AND claim_id IS NOT NULL ORDER BY claim_id LIMIT $2) AS deferred
  WHERE EXISTS (SELECT FROM oncebox.inbox_deferred WHERE consumer = $1)
) AS counted`

// manyUncounted is the number of uncounted rows from which a consumer's rows are no longer all read.
const manyUncounted = 1000

// freeLanes deletes the rows that hold a lane for nothing: their letter was removed by hand or by an earlier release, or
// their outcome is known by now.
const freeLanes = `
DELETE FROM oncebox.inbox_deferred
WHERE id = ANY (ARRAY(
  SELECT id
  FROM oncebox.inbox_deferred AS deferred
  WHERE source = $1 AND letter IS NOT NULL AND NOT EXISTS (
    SELECT
    FROM oncebox.dead_letter AS letter
    WHERE letter.id = deferred.letter AND NOT (letter.class = 'indeterminate' AND EXISTS (
      SELECT
      FROM oncebox.idempotency_store AS record
      WHERE record.claim_id = letter.claim_id AND record.status <> 'PROCESSING' AND record.failure_class IS DISTINCT FROM 'indeterminate'
      OFFSET 0))
    OFFSET 0)
  FOR UPDATE SKIP LOCKED))`

// wakeLanes is wakeLane for those whose first row was deleted without the lock, as by freeLanes or an erasure.
const wakeLanes = `
UPDATE oncebox.inbox_deferred
SET due = oncebox.clock()
WHERE id = ANY (ARRAY(
  SELECT id
  FROM oncebox.inbox_deferred
  WHERE due IS NULL AND letter IS NULL AND id = ANY (ARRAY(
    SELECT id
    FROM first
    WHERE consumer = $1 AND due IS NULL AND letter IS NULL))
  FOR UPDATE SKIP LOCKED))`

// wakeShortLanes reads all rows of the consumer.
const wakeShortLanes = `
WITH first AS (
  SELECT DISTINCT ON (lane) id, consumer, due, letter
  FROM (SELECT lane, n, id, consumer, due, letter FROM oncebox.inbox_deferred WHERE consumer = $1 OFFSET 0) AS own
  ORDER BY lane, n
)` + wakeLanes

// wakeLongLanes jumps from one lane to the next, through those of all consumers.
const wakeLongLanes = `
WITH RECURSIVE first AS (
  (SELECT lane, id, consumer, due, letter FROM oncebox.inbox_deferred ORDER BY lane, n LIMIT 1)
  UNION ALL
  SELECT next.lane, next.id, next.consumer, next.due, next.letter
  FROM first
  CROSS JOIN LATERAL (SELECT lane, id, consumer, due, letter FROM oncebox.inbox_deferred WHERE lane > first.lane ORDER BY lane, n LIMIT 1) AS next
)` + wakeLanes

// TendDeferred notes a retrier, frees lanes and counts; see [store.Deferring].
func (s *Store) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (count int, err error) {
	consumer, err := s.db.Register(ctx, of.Consumer)
	if err != nil {
		return 0, err
	}
	source, mine, uncounted := sourceOf(of.Consumer.Name, of.Topic), false, 0
	err = s.db.Pipeline(ctx, db.Call{SQL: db.PageSettings + `, set_config('jit', 'off', true)`, Each: db.SkipRow},
		s.call(noteRetrier, db.NoteRow(&mine), source, consumer.ID, s.encode(of.Topic), db.Seconds(every)),
		s.call(countDeferred, func(scan func(...any) error) error { return scan(&count, &uncounted) }, consumer.ID, max(most, 1), manyUncounted))
	if err == nil && mine && count+uncounted > 0 {
		wake := wakeShortLanes
		if uncounted == manyUncounted {
			wake = wakeLongLanes
		}
		err = s.db.Pipeline(ctx, db.Call{SQL: alongIndexes, Each: db.SkipRow}, s.call(freeLanes, nil, source), s.call(wake, nil, consumer.ID))
	}
	return min(count, most), db.Unavailable("tend deferred messages", err)
}
