package sqlqueue

import (
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// stream is an ordered table. Each group has a position in it, up to which all messages are acked.
type stream struct {
	messages, group, reader string
	check, save, taking     string
	lock                    int64
	saved                   place // where the group is, as this reader knows
	moved                   place // where it is when the trip is committed
}

func newStream(named names, group, reader string) *stream {
	return &stream{named.messages, group, reader, named.in(findRestored), named.in(savePlace), named.in(takeFromStream), named.lock(), place{}, place{}}
}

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
	s.moved = s.saved
	if len(acked) == 0 {
		return
	}
	last := acked[len(acked)-1].place
	trip.Queue(s.save, s.group, last.offset, last.transaction, s.saved.offset, s.saved.transaction).Exec(func(pgconn.CommandTag) error {
		s.moved = last
		return nil
	})
}

// takeFromStream reads from the group's position, unless another reader holds the group.
//
// Invariants: it runs under the advisory lock, or two readers would hold the group. And it stops at the oldest open
// transaction of this database, which may still write messages with its lower transaction ID. Transactions of other
// databases cannot. One that is not in pg_stat_activity is assumed to belong to this database.
const takeFromStream = `
WITH reached AS (
  SELECT coalesce(offset_acked, 0) AS "offset", last_processed_transaction_id AS transaction_id FROM {offsets}
  WHERE consumer_group = $6
    AND NOT EXISTS (SELECT FROM {reading} WHERE messages = $1::text AND consumer_group = $6 AND reader <> $2::uuid AND until > now())
), fresh AS (
  SELECT transaction_id, "offset", uuid, payload, metadata, created_at FROM {messages}
  WHERE (transaction_id, "offset") > ((SELECT transaction_id FROM reached), (SELECT "offset" FROM reached))
    AND transaction_id < coalesce((
      SELECT at_work FROM pg_snapshot_xip(pg_current_snapshot()) AS at_work
      WHERE NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = at_work::xid AND datname <> current_database())
      ORDER BY at_work LIMIT 1
    ), pg_snapshot_xmax(pg_current_snapshot()))
  ORDER BY transaction_id, "offset" LIMIT $4::int
), free AS (
  SELECT FROM {offsets} WHERE consumer_group = $6 AND EXISTS (SELECT FROM fresh) FOR UPDATE SKIP LOCKED
), noted AS (
  INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
  SELECT $1::text, $6::text, $2, now() + make_interval(secs => $5::float8), '{}' FROM reached
  WHERE $3::boolean OR EXISTS (SELECT FROM free)
  ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET until = excluded.until
)
SELECT fresh.transaction_id::text, fresh."offset", uuid, {payload}, metadata::text, created_at::timestamptz, reached.transaction_id::text, reached."offset"
FROM fresh, reached
WHERE EXISTS (SELECT FROM free)
ORDER BY fresh.transaction_id, fresh."offset"`

func (s *stream) take(trip *pgx.Batch, held []int64, most int, lease time.Duration, each func(*row)) {
	trip.Queue(lock, s.lock)
	trip.Queue(s.taking, s.messages, s.reader, len(held) > 0, most, lease.Seconds(), s.group).Query(func(found pgx.Rows) error {
		var one row
		_, err := pgx.ForEachRow(found, append(one.fields(), &s.moved.transaction, &s.moved.offset), func() error {
			taken := one
			each(&taken)
			return nil
		})
		return err
	})
}

func (s *stream) inOrder() bool { return true }

func (s *stream) stored() { s.saved = s.moved }
