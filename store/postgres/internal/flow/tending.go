package flow

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// noteRetrier returns a row for one caller in each interval.
const noteRetrier = `
INSERT INTO oncebox.inbox_retrier AS retrier (source, consumer, topic)
VALUES ($1, $2, $3)
ON CONFLICT ON CONSTRAINT inbox_retrier_once
DO UPDATE SET at = excluded.at
WHERE retrier.at NOT BETWEEN excluded.at - make_interval(secs => $4) AND excluded.at + interval '1 minute'
RETURNING consumer`

// countDeferred counts up to $2 rows with a claim. Their order takes it along an index in which it meets no others. It
// returns nothing if the consumer has no row at all.
const countDeferred = `
SELECT (SELECT count(*) FROM (SELECT FROM oncebox.inbox_deferred WHERE consumer = $1 AND claim_id IS NOT NULL ORDER BY claim_id LIMIT $2) AS deferred)
WHERE EXISTS (SELECT FROM oncebox.inbox_deferred WHERE consumer = $1)`

// TendDeferred notes a retrier, frees lanes and counts; see [store.Deferring]. A call looks at 2,000 lanes, and the next
// goes on from there.
func (s *Store) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (count int, err error) {
	consumer, err := s.db.Register(ctx, of.Consumer)
	if err != nil {
		return 0, err
	}
	source, mine, some := sourceOf(of.Consumer.Name, of.Topic), false, false
	err = s.db.Pipeline(ctx, db.InOrder,
		s.call(noteRetrier, db.NoteRow(&mine), source, consumer.ID, s.encode(of.Topic), db.Seconds(every)),
		s.call(countDeferred, func(scan func(...any) error) error { some = true; return scan(&count) }, consumer.ID, max(most, 1)))
	if err == nil && mine && some {
		err = s.repairLanes(ctx, source, consumer.ID)
	}
	return min(count, most), db.Unavailable("tend deferred messages", err)
}

// lanesAtOnce takes a retrier through 100,000 lanes in 50 calls.
const lanesAtOnce = 2000

// place is where a source's next look at letters and lanes begins.
type place struct{ letter, lane [16]byte }

// freeLanes looks at $3 rows that hold a lane, from the letter $2 on. It deletes those that hold it for nothing: their
// letter was removed by hand or by an earlier release, or their outcome is known by now. It returns their lanes, and the
// last letter of a full page.
const freeLanes = `
WITH page AS MATERIALIZED (
  SELECT id, source, letter FROM oncebox.inbox_deferred WHERE letter >= $2 ORDER BY letter LIMIT $3::bigint
), freed AS (
  DELETE FROM oncebox.inbox_deferred
  WHERE id = ANY (ARRAY(
    SELECT (SELECT id FROM oncebox.inbox_deferred WHERE id = page.id AND letter IS NOT DISTINCT FROM page.letter FOR UPDATE SKIP LOCKED)
    FROM page
    WHERE source = $1 AND NOT EXISTS (
      SELECT
      FROM oncebox.dead_letter AS letter
      WHERE letter.id = ANY (ARRAY[page.letter]) AND NOT (letter.class = 'indeterminate' AND EXISTS (
        SELECT
        FROM oncebox.idempotency_store AS record
        WHERE record.claim_id = letter.claim_id AND record.completed_at IS NOT NULL AND record.failure_class IS DISTINCT FROM 'indeterminate'
        OFFSET 0))
      ORDER BY letter.id
      OFFSET 0)))
  RETURNING lane
)
SELECT lane, false FROM freed
UNION ALL
(SELECT letter, true FROM page OFFSET $3::bigint - 1)`

// sleepingLanes jumps through $3 lanes, from $2 on. It returns those of the consumer whose first row was deleted without
// the lock, as by hand, and the last lane of a full page.
const sleepingLanes = `
WITH RECURSIVE first AS (
  (SELECT lane, consumer, due, letter, 1 AS number FROM oncebox.inbox_deferred WHERE lane >= $2 ORDER BY lane, n LIMIT 1)
  UNION ALL
  SELECT next.lane, next.consumer, next.due, next.letter, number + 1
  FROM first
  CROSS JOIN LATERAL (SELECT lane, consumer, due, letter FROM oncebox.inbox_deferred WHERE lane > first.lane ORDER BY lane, n LIMIT 1) AS next
  WHERE number < $3
)
SELECT lane, false FROM first WHERE consumer = $1 AND due IS NULL AND letter IS NULL
UNION ALL
SELECT lane, true FROM first WHERE number = $3`

// wakeLanes is wakeLane for many, without their locks. sleepingLanes finds one again that it misses.
const wakeLanes = `
UPDATE oncebox.inbox_deferred
SET due = oncebox.clock()
WHERE id = ANY (ARRAY(
  SELECT id
  FROM oncebox.inbox_deferred
  WHERE due IS NULL AND letter IS NULL AND id = ANY (ARRAY(
    SELECT (SELECT id FROM oncebox.inbox_deferred WHERE lane = asked ORDER BY n LIMIT 1)
    FROM unnest($1::uuid[]) AS asked))
  FOR UPDATE SKIP LOCKED))`

// repairLanes lets the lanes of the next page go on that wait for nothing.
func (s *Store) repairLanes(ctx context.Context, source pgtype.UUID, consumer int16) error {
	kept, _ := s.tended.Load(source)
	from, _ := kept.(place)
	var next place
	var lanes []dedup.ClaimID
	collect := func(end *[16]byte) func(func(...any) error) error {
		return func(scan func(...any) error) error {
			var id pgtype.UUID
			var last bool
			err := scan(&id, &last)
			if last {
				*end = id.Bytes
			} else {
				lanes = append(lanes, id.Bytes)
			}
			return err
		}
	}
	err := s.db.Pipeline(ctx, db.InOrder,
		s.call(freeLanes, collect(&next.letter), source, db.UUIDOf(from.letter), lanesAtOnce),
		s.call(sleepingLanes, collect(&next.lane), consumer, db.UUIDOf(from.lane), lanesAtOnce))
	if err == nil && len(lanes) > 0 {
		err = s.db.Pipeline(ctx, s.call(wakeLanes, nil, db.UUIDArray(lanes)))
	}
	if err == nil {
		s.tended.Store(source, next)
	}
	return err
}
