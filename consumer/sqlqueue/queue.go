package sqlqueue

import (
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// queue is a table whose messages are acked one by one, in any order.
type queue struct {
	messages, reader                string
	ack, park, taking, lookingForIt string
	forget                          string
	lock                            int64

	// Polls start at the lower of the last two results of findFirst: a table may hold millions of acked rows, and
	// Watermill's schema has no index that excludes them.
	first, before int64
	next          time.Time // when findFirst runs again
}

func newQueue(named names, reader string, deletes bool) *queue {
	ack := markAcked
	if deletes {
		ack = deleteAcked
	}
	return &queue{
		messages: named.messages, reader: reader, lock: named.lock(), forget: named.in(forgetRetaken),
		ack: named.in(ack), park: named.in(parkNacked), taking: named.in(takeFromQueue), lookingForIt: named.in(findFirst),
	}
}

// These skip locked rows: watermill-sql's subscriber locks its messages in flight, and acks them itself.
const (
	markAcked = `
UPDATE {messages} SET acked = TRUE
WHERE "offset" = ANY (ARRAY(SELECT "offset" FROM {messages} WHERE "offset" = ANY ($1::bigint[]) AND NOT acked FOR UPDATE SKIP LOCKED))
  AND ` + serverStart + ` = $2::bigint`
	deleteAcked = `
DELETE FROM {messages}
WHERE "offset" = ANY (ARRAY(SELECT "offset" FROM {messages} WHERE "offset" = ANY ($1::bigint[]) AND NOT acked FOR UPDATE SKIP LOCKED))
  AND ` + serverStart + ` = $2::bigint`
)

// parkNacked delays nacked messages by leasing each to a nonexistent reader until its delay is over.
const parkNacked = `
INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
SELECT $1::text, '', gen_random_uuid(), now() + make_interval(secs => seconds), ARRAY[nacked]
FROM unnest($2::bigint[], $3::float8[]) AS away (nacked, seconds)`

func (q *queue) settle(acked []*row, nacked []nacked) *pgx.Batch {
	trip := streams.NewTrip(settings)
	if len(acked) > 0 {
		trip.Queue(q.ack, offsetsOf(acked), serverOf(acked))
	}
	if len(nacked) > 0 {
		offsets, delays := make([]int64, len(nacked)), make([]float64, len(nacked))
		for i, one := range nacked {
			offsets[i], delays[i] = one.offset, one.away.Seconds()
		}
		trip.Queue(q.park, q.messages, offsets, delays)
	}
	return trip
}

// findFirst returns the offset of the first unacked message, and the duration of the query.
const findFirst = `
SELECT coalesce(
  (SELECT "offset" FROM {messages} WHERE NOT acked ORDER BY "offset" LIMIT 1),
  (SELECT "offset" + 1 FROM {messages} ORDER BY "offset" DESC LIMIT 1),
  0
), extract(epoch FROM clock_timestamp() - statement_timestamp())::float8`

// The interval of findFirst is a hundred times its duration, and at least lookEvery. A message whose transaction
// spans two runs waits that long, because its offset is below those already seen.
const (
	lookEvery = time.Second
	lookShare = 100
)

func (q *queue) lookForFirst(trip *pgx.Batch) {
	trip.Queue(q.lookingForIt).QueryRow(func(found pgx.Row) error {
		var first int64
		var seconds float64
		if err := found.Scan(&first, &seconds); err != nil {
			return err
		}
		q.first, q.before = first, q.first
		q.next = time.Now().Add(max(lookEvery, lookShare*time.Duration(seconds*float64(time.Second))))
		return nil
	})
}

// takeFromQueue selects the first messages that no reader has in flight, and leases them to this reader. Its last
// column says whether a message is in a lease that has run out.
//
// Invariant: it runs under the advisory lock. Otherwise two readers would take the same messages.
const takeFromQueue = `
WITH fresh AS (
  SELECT "offset", uuid, payload, metadata, created_at FROM {messages}
  WHERE NOT acked AND "offset" >= $6 AND "offset" NOT IN (
    SELECT unnest(taken) FROM {reading} WHERE messages = $1::text AND reader <> $2::uuid AND until > now()
    UNION ALL SELECT unnest($3::bigint[])
  )
  ORDER BY "offset" LIMIT $4::int
  FOR UPDATE SKIP LOCKED
), noted AS (
  INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
  SELECT $1::text, '', $2, now() + make_interval(secs => $5::float8), $3::bigint[] || array_agg("offset") FROM fresh
  HAVING count(*) > 0 OR cardinality($3::bigint[]) > 0
  ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET until = excluded.until, taken = excluded.taken
)
SELECT 0, "offset", uuid, {payload}, metadata::text, created_at, ` + serverStart + `,
  "offset" IN (SELECT unnest(taken) FROM {reading} WHERE messages = $1::text AND until <= now())
FROM fresh ORDER BY "offset"`

func (q *queue) take(trip *pgx.Batch, held []int64, most int, lease time.Duration, each func(*row)) {
	if time.Now().After(q.next) {
		q.lookForFirst(trip)
	}
	trip.Queue(lock, q.lock)
	trip.Queue(q.taking, q.messages, q.reader, held, most, lease.Seconds(), min(q.first, q.before)).Query(func(found pgx.Rows) error {
		var one row
		_, err := pgx.ForEachRow(found, append(one.fields(), &one.again), func() error {
			taken := one
			each(&taken)
			return nil
		})
		return err
	})
}

// forgetRetaken removes the leases of killed readers, and delays that are over, once each of their messages is acked or
// in another lease.
const forgetRetaken = `
DELETE FROM {reading} AS over
WHERE messages = $1 AND until < now() AND NOT EXISTS (
  SELECT FROM unnest(over.taken) AS one (number)
  WHERE (SELECT NOT acked FROM {messages} WHERE "offset" = number)
    AND number NOT IN (SELECT unnest(taken) FROM {reading} WHERE messages = $1 AND until > now())
)`

func (q *queue) tidy(trip *pgx.Batch) { trip.Queue(q.forget, q.messages) }

func (q *queue) annotate(msg *message.Message, one *row) { flow.NoteOf(msg).Again = one.again }

func (q *queue) inOrder() bool { return false }

func (q *queue) stored() {}

func offsetsOf(rows []*row) []int64 {
	offsets := make([]int64, len(rows))
	for i, one := range rows {
		offsets[i] = one.offset
	}
	return offsets
}
