package sqlqueue

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/outbox"
)

// stream is an ordered table. Each group has a position in it, up to which all messages are acked.
type stream struct {
	messages, group, reader              string
	check, save, taking, inherit, forget string
	lock                                 int64
	saved                                place // where the group is, as this reader knows
	moved                                place // where it is when the trip is committed

	doubt     atomic.Int32 // see feedback.Note
	inFlight  int32        // what doubt starts at
	inherited bool         // the trip takes over from a reader that may have died
}

func newStream(named names, config Config, reader string) *stream {
	return &stream{
		messages: named.messages, group: config.Group, reader: reader, lock: named.lock(), inFlight: config.inFlightAtMost(),
		check: named.in(findRestored), save: named.in(savePlace), taking: named.in(takeFromStream),
		inherit: named.in(inheritGroup), forget: named.in(forgetIdle),
	}
}

// outset is before all messages of a stream.
var outset = place{"0", math.MinInt64}

// savePlace advances the group's position unless it has been moved meanwhile, by an operator who rewinds it or by
// watermill-sql's subscriber, which also locks it while running.
const savePlace = `
UPDATE {offsets} SET offset_acked = $2, last_processed_transaction_id = $3::text::xid8
WHERE consumer_group = (
  SELECT consumer_group FROM {offsets}
  WHERE consumer_group = $1 AND coalesce(offset_acked, 0) = $4 AND last_processed_transaction_id = $5::text::xid8
  FOR UPDATE SKIP LOCKED
)`

func (s *stream) settle(trip *pgx.Batch, acked []*row, _ []nacked) {
	trip.Queue(s.check, s.group).QueryRow(s.refuseRestored) // the database may have been replaced since the last trip
	s.moved, s.inherited = s.saved, false
	if len(acked) == 0 {
		return
	}
	last := acked[len(acked)-1].place
	trip.Queue(s.save, s.group, last.offset, last.transaction, s.saved.offset, s.saved.transaction).Exec(func(pgconn.CommandTag) error {
		s.moved = last
		return nil
	})
}

// inheritGroup removes the group's other leases that have run out, and returns whether one had messages in flight. An
// idle reader lets its lease run out, too.
const inheritGroup = `
WITH over AS (
  DELETE FROM {reading} WHERE messages = $1 AND consumer_group = $2 AND reader <> $3 AND until <= now() RETURNING taken
)
SELECT EXISTS (SELECT FROM over WHERE taken <> '{}')`

// takeFromStream reads from the group's position, or from ($7, $8) if that is later, unless another reader holds the
// group.
//
// Invariants: it runs under the advisory lock, or two readers would hold the group. And it stops at the oldest open
// transaction of this database, which may still write messages with its lower transaction ID. Transactions of other
// databases cannot.
const takeFromStream = `
WITH reached AS (
  SELECT coalesce(offset_acked, 0) AS "offset", last_processed_transaction_id AS transaction_id FROM {offsets}
  WHERE consumer_group = $6
    AND NOT EXISTS (SELECT FROM {reading} WHERE messages = $1::text AND consumer_group = $6 AND reader <> $2::uuid AND until > now())
), start AS (
  SELECT transaction_id, "offset" FROM reached
  UNION ALL SELECT $7::text::xid8, $8::bigint FROM reached
  ORDER BY 1 DESC, 2 DESC LIMIT 1
), fresh AS (
  SELECT transaction_id, "offset", uuid, payload, metadata, created_at FROM {messages}
  WHERE (transaction_id, "offset") > ((SELECT transaction_id FROM start), (SELECT "offset" FROM start))
    AND transaction_id < coalesce((` + streams.OldestWriter + `), pg_snapshot_xmax(pg_current_snapshot()))
  ORDER BY transaction_id, "offset" LIMIT $4::int
), free AS (
  SELECT FROM {offsets} WHERE consumer_group = $6 AND EXISTS (SELECT FROM fresh) FOR UPDATE SKIP LOCKED
), noted AS (
  INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
  SELECT $1::text, $6::text, $2, now() + make_interval(secs => $5::float8), ARRAY["offset"] FROM reached
  WHERE $3::boolean OR EXISTS (SELECT FROM free)
  ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET until = excluded.until, taken = excluded.taken
), idle AS (
  UPDATE {reading} SET taken = '{}'
  WHERE messages = $1::text AND consumer_group = $6 AND reader = $2 AND taken <> '{}' AND NOT $3 AND NOT EXISTS (SELECT FROM free)
)
SELECT fresh.transaction_id::text, fresh."offset", uuid, {payload}, metadata::text, created_at::timestamptz, reached.transaction_id::text, reached."offset"
FROM fresh, reached
WHERE EXISTS (SELECT FROM free)
ORDER BY fresh.transaction_id, fresh."offset"`

func (s *stream) take(trip *pgx.Batch, held []int64, most int, lease time.Duration, each func(*row)) {
	s.takeAfter(trip, outset, len(held) > 0, most, lease, each)
}

// takeAfter is take for a reader that has the messages up to last already. holds says whether any is unfinished.
func (s *stream) takeAfter(trip *pgx.Batch, last place, holds bool, most int, lease time.Duration, each func(*row)) {
	trip.Queue(lock, s.lock)
	trip.Queue(s.inherit, s.messages, s.group, s.reader).QueryRow(func(found pgx.Row) error { return found.Scan(&s.inherited) })
	trip.Queue(s.taking, s.messages, s.reader, holds, most, lease.Seconds(), s.group, last.transaction, last.offset).Query(func(found pgx.Rows) error {
		var one row
		_, err := pgx.ForEachRow(found, append(one.fields(), &s.moved.transaction, &s.moved.offset), func() error {
			taken := one
			each(&taken)
			return nil
		})
		return err
	})
}

// forgetIdle removes the leases that have run out without messages in flight. The others are for inheritGroup.
const forgetIdle = `DELETE FROM {reading} WHERE messages = $1 AND until < now() AND taken = '{}'`

func (s *stream) tidy(trip *pgx.Batch) { trip.Queue(s.forget, s.messages) }

func (s *stream) annotate(msg *message.Message, _ *row) {
	note := flow.NoteOf(msg)
	note.Key, note.Doubt = storedKey(msg), &s.doubt
}

// storedKey returns the ordering key that the outbox has published a message with, or "".
func storedKey(msg *message.Message) string { return msg.Metadata.Get(outbox.MetadataKey) }

func (s *stream) inOrder() bool { return true }

func (s *stream) stored() {
	if s.saved = s.moved; s.inherited {
		s.doubt.Store(s.inFlight)
	}
}
