package relay

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// parkedStatements are about messages that could not be published.
type parkedStatements struct {
	hold, insert, keys, due, runs, remove, postpone string
	list, listDead, retry, skip, drop, edit, audit  string
	lock, read, log, state, delayed, unparked       string
}

func newParkedStatements(in func(string) string) parkedStatements {
	return parkedStatements{
		hold: in(holdBucket), insert: in(insertParked), keys: in(heldKeys), due: in(dueParked), runs: in(parkedRuns),
		remove: in(removeParked), postpone: in(postponeParked),
		list: in(strings.ReplaceAll(listParked, "$which", "true")), listDead: in(strings.ReplaceAll(listParked, "$which", "dead_at IS NOT NULL")),
		retry: in(retryParked), skip: in(skipParked), drop: in(dropParked), edit: in(editParked),
		lock: in(lockParked), read: in(readParked), audit: in(insertAudit), log: in(listAudit), state: in(outboxState), unparked: in(unparkedBuckets),
		delayed: in(countDelayed),
	}
}

// holdBucket keeps the lease from being lost before this transaction ends.
const holdBucket = `
SELECT bucket
FROM oncebox.outbox_bucket
WHERE bucket = $1 AND owner = $2 AND epoch = $3
FOR UPDATE`

// holding is the condition on what is written after holdBucket.
const holding = `
EXISTS (SELECT FROM oncebox.outbox_bucket AS held WHERE held.bucket = $1 AND held.owner = $2 AND held.epoch = $3)`

const insertParked = `
INSERT INTO oncebox.outbox_parked
  (bucket, id, at, next_at, dead_at, released, attempts, message_id, topic, ordering_key, last_error, headers, payload)
SELECT $1, $4, $5, oncebox.clock() + make_interval(secs => $6), CASE WHEN $7 THEN oncebox.clock() END, $8, $9, $10, $11, $12, $13, $14, $15
WHERE` + holding + `
ON CONFLICT DO NOTHING`

// Park stores messages that can't be published now; see [store.Outbox].
func (s *Store) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	held := false
	calls := []db.Call{fence(db.Call{SQL: s.sql.parked.hold, Args: leaseArgs(cursor)}, &held), s.save(cursor)}
	calls = append(calls, s.parking(cursor, parked)...)
	if err := s.db.Pipeline(ctx, calls...); err != nil {
		return db.Unavailable("park messages", err)
	}
	if !held {
		return fmt.Errorf("park messages: %w", store.ErrLeaseLost)
	}
	return nil
}

func (s *Store) parking(cursor store.Cursor, parked []store.Parked) (calls []db.Call) {
	for _, one := range parked {
		var key any
		if one.Key != "" {
			key = one.Key
		}
		if one.Ciphertext != nil {
			one.Message = db.Sealed(one.Message, one.Ciphertext)
		}
		calls = append(calls, db.Call{SQL: s.sql.parked.insert, Args: append(leaseArgs(cursor),
			one.Number, one.At, db.Seconds(one.Wait), one.Dead, one.Released, one.Attempts, one.ID, one.Topic, key,
			db.EncodeText(db.Cut(one.Error, store.MaxReasonBytes)), db.EncodeHeaders(one.Headers), db.PayloadOf(one.Message))})
	}
	return calls
}

func leaseArgs(c store.Cursor) []any { return []any{c.Bucket, db.UUIDOf(c.Relay), c.Epoch} }

// unparkedBuckets takes a bit for each bucket.
const unparkedBuckets = `
SELECT asked
FROM generate_series(0, 15) AS asked
WHERE CASE WHEN ($1::int >> asked) & 1 = 1 THEN
  (SELECT id FROM oncebox.outbox_parked` + db.ByIndex + ` WHERE bucket = asked AND NOT released ORDER BY ordering_key, id LIMIT 1) IS NULL
END`

// unparked returns a call that fills lease.Unparked.
func (s *Store) unparked(buckets []int, lease *store.Lease) db.Call {
	bits := 0
	for bucket := range store.Buckets {
		if slices.Contains(buckets, bucket) {
			bits |= 1 << bucket
		}
	}
	return db.Call{SQL: s.sql.parked.unparked, Args: []any{bits}, Each: func(scan func(...any) error) error {
		var bucket int
		err := scan(&bucket)
		lease.Unparked = append(lease.Unparked, bucket)
		return err
	}}
}

// heldKeys skips along the index from one key to the next, however many messages each has.
const heldKeys = `
WITH RECURSIVE held (key) AS (
  SELECT ''::text
  UNION ALL
  SELECT (SELECT ordering_key FROM oncebox.outbox_parked WHERE bucket = $1 AND NOT released AND ordering_key > key ORDER BY ordering_key LIMIT 1)
  FROM held
  WHERE key IS NOT NULL
)
SELECT key FROM held WHERE key <> ''`

// retriedKeys is heldKeys for the keys that have a message which is not dead. With the index of migration 13, it meets no others.
const retriedKeys = `
WITH RECURSIVE retried (key) AS (
  SELECT ''::text
  UNION ALL
  SELECT (
    SELECT ordering_key
    FROM oncebox.outbox_parked
    WHERE bucket = $1 AND NOT released AND dead_at IS NULL AND ordering_key > key
    ORDER BY ordering_key
    LIMIT 1)
  FROM retried
  WHERE key IS NOT NULL
)`

// headsOfKeys are the messages that are not dead and wait for no other: the first of a key, and those without one.
const headsOfKeys = retriedKeys + `, head AS (
  SELECT id, ordering_key, topic, next_at, parked_at
  FROM retried
  CROSS JOIN LATERAL (
    SELECT id, ordering_key, topic, next_at, parked_at, dead_at
    FROM oncebox.outbox_parked
    WHERE bucket = $1 AND NOT released AND ordering_key >= key
    ORDER BY ordering_key, id
    LIMIT 1
  ) AS first
  WHERE key <> '' AND dead_at IS NULL
  UNION ALL
  SELECT id, ordering_key, topic, next_at, parked_at
  FROM oncebox.outbox_parked
  WHERE bucket = $1 AND NOT released AND dead_at IS NULL AND ordering_key IS NULL
)`

// dueParked are the heads, by their turn.
const dueParked = headsOfKeys + `
SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at,
       extract(epoch FROM oncebox.clock() - at)::float8,
       attempts, last_error, extract(epoch FROM next_at - oncebox.clock())::float8
FROM oncebox.outbox_parked
WHERE id = ANY (ARRAY(SELECT id FROM head ORDER BY next_at, id LIMIT $2))
ORDER BY next_at, id`

// parkedRuns returns the due heads, except those of some topics, each with the following messages of
// its key, and the head that is due next. A run ends at a message that is not ready. The runs share the
// limit, so a single key drains as fast as many.
//
// Invariant: a key is compared as a range. With =, its messages could be searched for along the primary key.
const parkedRuns = headsOfKeys + `, first AS MATERIALIZED (
  SELECT id, ordering_key, next_at, next_at <= oncebox.clock() AS due
  FROM head
  WHERE topic <> ALL (string_to_array($4, E'\n'))
  ORDER BY next_at, id
  LIMIT $2
), turn AS (
  SELECT id, ordering_key, next_at, ($2 - 1) / count(*) OVER (PARTITION BY due) AS more
  FROM first
  WHERE due OR next_at = (SELECT min(next_at) FROM first WHERE NOT due)
), run AS (
  SELECT one.*, turn.next_at AS turn_at, turn.id AS turn_id,
    sum(octet_length(one.payload)) OVER (ORDER BY turn.next_at, turn.id, one.id) - octet_length(one.payload) AS bytes_before
  FROM turn
  CROSS JOIN LATERAL (
    SELECT *
    FROM oncebox.outbox_parked
    WHERE id = turn.id
    UNION ALL
    (
      SELECT *
      FROM oncebox.outbox_parked
      WHERE bucket = $1 AND NOT released AND ordering_key BETWEEN turn.ordering_key AND turn.ordering_key
      ORDER BY ordering_key, id
      OFFSET 1
      LIMIT turn.more
    )
  ) AS one
)
SELECT id, message_id, topic, coalesce(ordering_key, ''), headers::text, payload, at,
       extract(epoch FROM oncebox.clock() - at)::float8,
       attempts, last_error, extract(epoch FROM next_at - oncebox.clock())::float8,
       dead_at IS NULL AND topic <> ALL (string_to_array($4, E'\n'))
FROM run
WHERE bytes_before < $3
ORDER BY turn_at, turn_id, id`

// ReadHoldup returns a bucket's blocked keys and due parked messages, several per key; see [store.HoldupReader].
func (s *Store) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (held store.Holdup, err error) {
	// Nearly every bucket has none, and parkedRuns takes milliseconds to plan.
	var lease store.Lease
	if err := s.db.Pipeline(ctx, s.unparked([]int{bucket}, &lease)); err != nil || len(lease.Unparked) > 0 {
		return held, db.Unavailable("read parked messages", err)
	}
	err = s.db.Pipeline(ctx, db.InOrder, s.heldKeys(bucket, &held), s.runs(bucket, limit, except, &held))
	return held, db.Unavailable("read parked messages", err)
}

// ReadRetries is ReadHoldup without the keys; see [store.RetryReader].
func (s *Store) ReadRetries(ctx context.Context, bucket int, limit store.Limit, except []string) (held store.Holdup, err error) {
	err = s.db.Pipeline(ctx, db.InOrder, s.runs(bucket, limit, except, &held))
	return held, db.Unavailable("read parked messages", err)
}

func (s *Store) runs(bucket int, limit store.Limit, except []string, held *store.Holdup) db.Call {
	stopped := make(map[string]bool)
	return db.Call{
		SQL: s.sql.parked.runs, Args: []any{bucket, limit.Messages, limit.Bytes, strings.Join(except, "\n")},
		Each: func(scan func(...any) error) error {
			var one store.Parked
			var left float64
			var ready bool
			var err error
			if one.Outgoing, err = s.scanOutgoing(scan, &one.Attempts, &one.Error, &left, &ready); err != nil {
				return err
			}
			switch wait := time.Duration(left * float64(time.Second)); {
			case stopped[one.Key]:
			case ready && wait <= 0:
				held.Due = append(held.Due, one)
			default:
				stopped[one.Key] = one.Key != ""
				if ready && held.Next == 0 {
					held.Next = wait
				}
			}
			return nil
		},
	}
}

func (s *Store) heldKeys(bucket int, held *store.Holdup) db.Call {
	return db.Call{SQL: s.sql.parked.keys, Args: []any{bucket}, Each: func(scan func(...any) error) error {
		var key string
		err := scan(&key)
		held.Keys = append(held.Keys, key)
		return err
	}}
}

// Parked returns a bucket's blocked keys and due parked messages, one per key; see [store.Outbox].
func (s *Store) Parked(ctx context.Context, bucket, limit int) (held store.Holdup, err error) {
	err = s.db.Pipeline(ctx, db.InOrder,
		s.heldKeys(bucket, &held),
		db.Call{SQL: s.sql.parked.due, Args: []any{bucket, limit}, Each: func(scan func(...any) error) error {
			var one store.Parked
			var left float64
			var err error
			if one.Outgoing, err = s.scanOutgoing(scan, &one.Attempts, &one.Error, &left); err != nil {
				return err
			}
			wait := time.Duration(left * float64(time.Second))
			switch {
			case wait <= 0:
				held.Due = append(held.Due, one)
			case held.Next == 0:
				held.Next = wait
			}
			return nil
		}},
	)
	return held, db.Unavailable("read parked messages", err)
}

const removeParked = `
DELETE FROM oncebox.outbox_parked
WHERE bucket = $1 AND id = ANY (string_to_array($4, ',')::bigint[]) AND` + holding

const postponeParked = `
UPDATE oncebox.outbox_parked
SET attempts = $5, next_at = oncebox.clock() + make_interval(secs => $6), last_error = $7,
    dead_at = CASE WHEN $8 THEN oncebox.clock() END, released = $9
WHERE bucket = $1 AND id = $4 AND` + holding

// Settle records the outcomes of retrying parked messages; see [store.Outbox].
func (s *Store) Settle(ctx context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	held := false
	calls := []db.Call{fence(db.Call{SQL: s.sql.parked.hold, Args: leaseArgs(cursor)}, &held)}
	var published []string
	for _, one := range outcomes {
		if one.Published {
			published = append(published, strconv.FormatInt(one.Number, 10))
			continue
		}
		calls = append(calls, db.Call{SQL: s.sql.parked.postpone, Args: append(leaseArgs(cursor), one.Number,
			one.Attempts, db.Seconds(one.Wait), db.EncodeText(db.Cut(one.Error, store.MaxReasonBytes)), one.Dead, one.Released)})
	}
	if len(published) > 0 {
		calls = append(calls, db.Call{SQL: s.sql.parked.remove, Args: append(leaseArgs(cursor), strings.Join(published, ","))})
	}
	calls = append(calls, s.save(cursor))
	if err := s.db.Pipeline(ctx, calls...); err != nil {
		return db.Unavailable("settle parked messages", err)
	}
	if !held {
		return fmt.Errorf("settle parked messages: %w", store.ErrLeaseLost)
	}
	return nil
}
