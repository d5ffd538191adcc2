// Package flow keeps what lets many keys flow past each other: deferred messages (deferred.go, tending.go, and letters.go for those
// of dead letters), the questions that go with a claim (turn.go), the marks of runs (runs.go), and what operators see
// of it (reading.go, stale.go). Its tables are those of migrations 10 and 12.
package flow

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Store keeps deferred messages, versions and runs. Its exported methods are public: package postgres embeds it.
type Store struct {
	db     *db.DB
	narrow *atomic.Bool // the database may refuse characters beyond ASCII
	texts  *sync.Map    // statements with the schema put in
	tended *sync.Map    // of places, by source
}

// New returns that part of a database.
func New(on *db.DB, narrow *atomic.Bool) Store {
	return Store{db: on, narrow: narrow, texts: new(sync.Map), tended: new(sync.Map)}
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
// transaction's COMMIT waits for the disk, since a row may be the only copy, and a frozen process loses the lock.
const lockLane = `
SELECT set_config('idle_in_transaction_session_timeout', '10s', true), pg_advisory_xact_lock($1)
WHERE ` + db.Durable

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
  CASE WHEN $13::uuid IS NULL AND NOT ` + db.InUse + `$2` + db.InUseEnd + `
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
	return s.deferAll(ctx, []store.Deferred{message}, delay)
}

// DeferAll stores messages in one transaction, on pgx with one round trip; see [store.BatchDeferring].
func (s *Store) DeferAll(ctx context.Context, messages []store.Deferred) (due bool, err error) {
	return s.deferAll(ctx, messages, 0)
}

// deferAll locks the lanes in their order, so that two callers can't deadlock.
func (s *Store) deferAll(ctx context.Context, messages []store.Deferred, delay time.Duration) (due bool, err error) {
	noteDue := func(scan func(...any) error) error {
		var first bool
		err := scan(&first)
		due = due || first
		return err
	}
	lanes, inserts := make([][16]byte, len(messages)), make([]db.Call, len(messages))
	for i, message := range messages {
		if err := message.Validate(); err != nil {
			return false, fmt.Errorf("defer message: %w", err)
		}
		consumer, err := s.db.Register(ctx, message.Consumer)
		if err != nil {
			return false, err
		}
		lanes[i] = message.Lane
		if inserts[i], err = s.insert(deferMessage, noteDue, row{Deferred: message, consumer: consumer.ID, delay: delay}); err != nil {
			return false, db.Unavailable("defer message", err)
		}
	}
	slices.SortFunc(lanes, func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
	err = s.db.Pipeline(ctx, append(rules.Mapped(slices.Compact(lanes), s.lock), inserts...)...)
	return due, db.Unavailable("defer message", err)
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

// TakeDeferred takes messages that are due; see [store.Deferring].
func (s *Store) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) (taken []store.Due, next time.Duration, err error) {
	if limit < 1 || lease <= 0 {
		return nil, 0, fmt.Errorf("take deferred messages: limit, lease: %d, %v: one is not positive", limit, lease)
	}
	var token [16]byte
	_, _ = rand.Read(token[:]) // never fails
	source, seconds := sourceOf(of.Consumer.Name, of.Topic), lease.Seconds()
	err = s.db.Pipeline(ctx, db.InOrder,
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

// amendDeferred leaves a row alone whose encryption would change. The metadata of an encrypted row are no object.
const amendDeferred = `
UPDATE oncebox.inbox_deferred
SET metadata = $3, payload = $4
WHERE id = $1 AND lease = $2 AND jsonb_typeof(metadata) = jsonb_typeof($3)`

// ReturnDeferred makes a message due again later; see [store.Deferring].
func (s *Store) ReturnDeferred(ctx context.Context, message store.Due, delay time.Duration) error {
	id, lease := db.UUIDOf(message.ID), db.UUIDOf(message.Lease)
	calls := []db.Call{s.call(returnDeferred, nil, id, lease, db.Seconds(max(delay, 0)))}
	if message.Amended {
		if metadata, payload, err := s.db.Content(seal.Deferred(message.ID), message.Metadata, message.Payload, s.encode, false); err == nil { // it is only a note
			calls = slices.Insert(calls, 0, s.call(amendDeferred, nil, id, lease, metadata, payload))
		}
	}
	return db.Unavailable("return deferred message", s.db.Pipeline(ctx, calls...))
}

const finishDeferred = `DELETE FROM oncebox.inbox_deferred WHERE id = $1 AND lease = $2`

// FinishDeferred deletes a message; see [store.Deferring].
func (s *Store) FinishDeferred(ctx context.Context, message store.Due) error {
	err := s.db.Pipeline(ctx, s.lock(message.Lane),
		s.call(finishDeferred, nil, db.UUIDOf(message.ID), db.UUIDOf(message.Lease)), s.call(wakeLane, nil, db.UUIDOf(message.Lane)))
	return db.Unavailable("finish deferred message", err)
}
