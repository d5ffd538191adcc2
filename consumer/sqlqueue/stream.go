package sqlqueue

import (
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/outbox"
)

// stream is an ordered table. Each group has a progress in it, which package streams explains.
type stream struct {
	messages, group, reader              string
	check, save, taking, inherit, forget string
	lock                                 int64
	saved                                [2]int64 // the group's front, as this reader knows
	moved                                [2]int64 // its front when the trip is committed
	wrote                                bool     // the trip has stored a progress
	start                                []int64  // the progress before the rows of the trip

	doubt     atomic.Int32 // see feedback.Note
	inFlight  int32        // what doubt starts at
	inherited bool         // the trip takes over from a reader that may have died
}

func newStream(named names, config Config, reader string) *stream {
	return &stream{
		messages: named.messages, group: config.Group, reader: reader, lock: named.lock(), inFlight: config.inFlightAtMost(),
		check: named.in(findRestored), save: named.in(saveProgress), taking: named.in(takeFromStream),
		inherit: named.in(inheritGroup), forget: named.in(forgetIdle),
	}
}

// saveProgress stores the progress $2, unless the group's front is no longer $3: an operator may have rewound it, or watermill-sql's
// subscriber moved it, which also locks it while running. With or without $2, it closes the gaps of transactions that have ended and
// are read.
//
// $2 is stored only on the server $7, and a new front only if that has the row $4, $5 with the UUID $6. A database that has lost that row
// may give its transaction's ID out again, so its own rows may lie before that front.
const saveProgress = `
WITH stored AS MATERIALIZED (
  SELECT place.xmin AS writer, ` + streams.Progress + ` AS was FROM {offsets} AS place WHERE consumer_group = $1
), next AS MATERIALIZED (
  SELECT writer, was, ARRAY(
    SELECT number
    FROM unnest(given) WITH ORDINALITY AS one (number, at), LATERAL (SELECT at + at % 2 - 1) AS pair (first)
    WHERE first + 1 = cardinality(given) OR NOT pg_visible_in_snapshot(given[first]::text::xid8, pg_current_snapshot())
       OR (SELECT true FROM {messages} WHERE transaction_id = given[first]::text::xid8 AND "offset" > given[first + 1] LIMIT 1)
    ORDER BY at
  ) AS progress
  FROM stored, coalesce($2::bigint[], was) AS given
  WHERE $2::bigint[] IS NULL OR was[cardinality(was) - 1:] = $3::bigint[] AND ` + serverStart + ` = $7::bigint AND (
    given[cardinality(given) - 1:] = $3::bigint[]
    OR (SELECT uuid::text FROM {messages} WHERE transaction_id = $4::bigint::text::xid8 AND "offset" = $5::bigint) = $6::text
  )
), moved AS (
  UPDATE {offsets} AS place SET (last_processed_transaction_id, offset_acked) = (
    SELECT progress[1]::text::xid8, progress[2] WHERE cardinality(progress) = 2
    UNION ALL (
      SELECT transaction_id, "offset" FROM {messages}
      WHERE cardinality(progress) > 2 AND (transaction_id, "offset") > (last_processed_transaction_id, coalesce(offset_acked, 0))
        AND (transaction_id, "offset") <= (progress[1]::text::xid8, progress[2])
      ORDER BY transaction_id DESC, "offset" DESC LIMIT 1
    )
    UNION ALL SELECT last_processed_transaction_id, coalesce(offset_acked, 0)
    ORDER BY 1 DESC, 2 DESC LIMIT 1
  )
  FROM next
  WHERE consumer_group = (
    SELECT consumer_group FROM {offsets}
    WHERE consumer_group = $1 AND xmin = (SELECT writer FROM next WHERE $2::bigint[] IS NOT NULL OR progress <> was)
    FOR UPDATE SKIP LOCKED
  )
  RETURNING ` + movedTo + `, progress, was
), closed AS (
  DELETE FROM {reading} WHERE messages = (SELECT name FROM moved WHERE cardinality(progress) = 2 AND cardinality(was) > 2) AND consumer_group = $1
), noted AS (` + noteGaps + `
)
SELECT FROM moved`

// noteGaps follows a statement "moved" that writes a position, and returns movedTo and a progress.
const (
	movedTo  = streams.AheadOf + ` AS name, consumer_group, ` + streams.Position + ` AS position`
	noteGaps = `
INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
SELECT name, consumer_group, '00000000-0000-0000-0000-000000000000', 'epoch', pg_current_xact_id()::text::bigint || position || progress
FROM moved WHERE cardinality(progress) > 2
ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET taken = excluded.taken`
)

func (s *stream) settle(acked []*row, _ []nacked) *pgx.Batch {
	last := new(row)
	if s.moved, s.inherited = s.saved, false; len(acked) > 0 {
		last = acked[len(acked)-1]
		s.moved = streams.Front(last.after)
	}
	trip := streams.NewTrip(impatient)
	trip.Queue(s.check, s.group).QueryRow(s.refuseRestored) // the database may have been replaced since the last trip
	trip.Queue(lock, s.lock)
	trip.Queue(s.save, s.group, last.after, s.saved[:], last.transaction, last.offset, last.uuid, serverOf(acked)).Exec(func(moved pgconn.CommandTag) error {
		s.wrote = moved.RowsAffected() > 0
		return nil
	})
	return trip
}

// inheritGroup removes the group's other leases that have run out, and returns whether one had messages in flight. An
// idle reader lets its lease run out, too.
const inheritGroup = `
WITH over AS (
  DELETE FROM {reading} WHERE messages = $1 AND consumer_group = $2 AND reader <> $3 AND until <= now() RETURNING taken
)
SELECT EXISTS (SELECT FROM over WHERE taken <> '{}')`

// takeFromStream reads beyond the progress $7, or else beyond the group's, unless another reader holds the group.
//
// Invariants: it runs under the advisory lock, or two readers would hold the group. And the rows and the open transactions come from
// one snapshot, or one that commits in between would be in neither.
var takeFromStream = `
WITH reached AS (
  SELECT coalesce(offset_acked, 0) AS "offset", coalesce($7::bigint[], ` + streams.Progress + `) AS progress FROM {offsets} AS place
  WHERE consumer_group = $6
    AND NOT EXISTS (SELECT FROM {reading} WHERE messages = $1::text AND consumer_group = $6 AND reader <> $2::uuid AND until > now())
), fresh AS (
  SELECT unread.* FROM reached, LATERAL (` + streams.Unread("uuid, payload, metadata, created_at", "$4::int") + `) AS unread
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
SELECT fresh.transaction_id::text::bigint, fresh."offset", uuid, {payload}, metadata::text, created_at::timestamptz, ` + serverStart + `,
       progress, ARRAY(` + streams.Open + ` ORDER BY id)
FROM fresh, reached
WHERE EXISTS (SELECT FROM free)
ORDER BY fresh.transaction_id, fresh."offset"`

func (s *stream) take(trip *pgx.Batch, held []int64, most int, lease time.Duration, each func(*row)) {
	s.takeAfter(trip, nil, len(held) > 0, most, lease, each)
}

// takeAfter is take for a reader that has the messages up to the progress last already, unless that is nil. holds says whether any is unfinished.
func (s *stream) takeAfter(trip *pgx.Batch, last []int64, holds bool, most int, lease time.Duration, each func(*row)) {
	trip.Queue(s.inherit, s.messages, s.group, s.reader).QueryRow(func(found pgx.Row) error { return found.Scan(&s.inherited) })
	trip.Queue(s.taking, s.messages, s.reader, holds, most, lease.Seconds(), s.group, last).Query(func(found pgx.Rows) error {
		var one row
		var open []int64
		_, err := pgx.ForEachRow(found, append(one.fields(), &s.start, &open), func() error {
			taken := one
			if taken.after = streams.After(s.start, open, one.transaction, one.offset); last == nil {
				s.moved = streams.Front(s.start)
			}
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
