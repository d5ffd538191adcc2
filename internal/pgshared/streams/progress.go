package streams

import "strings"

// A group reads the committed rows in the order of (transaction_id, offset). A transaction that it passes while that is open may still
// commit rows, so the group's progress is a list of such pairs, in one flat, ascending array:
//
//	{7, 0,  9, 0,  12, 340}    all is read up to row 340 of transaction 12, except for the rows of transactions 7 and 9
//
// The last pair is the front. Each other one is a gap, with the offset up to which that transaction is read. The outbox needs two
// snapshots for the same end, since its table has no index on transactions.
//
// watermill-sql's table of offsets has the position: the last row before the first gap, from which any subscriber can go on. While there
// are gaps, a row of oncebox_reading has the ID of the transaction that wrote the position, that position, and the progress.
//
// Invariant: that row counts only while nobody else has written the position. So another subscriber, a rewind and a dump all
// fall back to the position, which repeats rows and skips none.
const (
	// Position is that of the row "place" of a table of offsets. It is a progress without gaps.
	Position = `ARRAY[place.last_processed_transaction_id::text::bigint, coalesce(place.offset_acked, 0)]`
	// AheadOf is the name of the row of oncebox_reading for "place". No table has such a name.
	AheadOf = `'ahead of ' || place.tableoid::text`
	// Progress is that of "place". A front beyond its writer was read from a server that has been lost.
	// The planner takes a range for narrow, but = for most rows if its sample has shown few names.
	Progress = `coalesce((
  SELECT taken[4:] FROM {reading}
  WHERE messages BETWEEN ` + AheadOf + ` AND ` + AheadOf + ` AND consumer_group = place.consumer_group
    AND taken[1] & 4294967295 = place.xmin::text::bigint AND taken[2:3] = ` + Position + ` AND taken[cardinality(taken) - 1] < taken[1]
), ` + Position + `)`

	// Open selects the IDs of the open transactions that may write to this database, up to the last one that has ended.
	// One that is not in pg_stat_activity may be prepared.
	Open = `
SELECT writer::text::bigint AS id FROM pg_snapshot_xip(pg_current_snapshot()) AS writer
WHERE NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = writer::xid AND datname <> current_database())`
)

// ProgressIn is [Progress] with the quoted name of oncebox_reading, which is empty if there is no such table.
func ProgressIn(reading string) string {
	if reading == "" {
		return Position
	}
	return strings.ReplaceAll(Progress, "{reading}", reading)
}

// Unread selects the key and more columns of the first rows beyond "progress", in order. It reads up to limit rows for the front, and for
// each gap whose transaction has ended. The planner does not see that limit, and so keeps to the index.
func Unread(columns, limit string) string {
	return `
SELECT found.* FROM unnest(progress) WITH ORDINALITY AS pair (id, at)
CROSS JOIN LATERAL (
  SELECT transaction_id, "offset", ` + columns + ` FROM {messages}
  WHERE (transaction_id, "offset") > (pair.id::text::xid8, progress[pair.at + 1])
    AND transaction_id <= CASE WHEN pair.at + 1 = cardinality(progress) THEN '9223372036854775807' ELSE pair.id::text::xid8 END
  ORDER BY transaction_id, "offset" LIMIT (SELECT ` + limit + `)
) AS found
WHERE pair.at % 2 = 1 AND (pair.at + 1 = cardinality(progress) OR pg_visible_in_snapshot(pair.id::text::xid8, pg_current_snapshot()))
ORDER BY found.transaction_id, found."offset" LIMIT ` + limit
}

// After returns the progress behind a row that [Unread] has found beyond from. open is the result of [Open] in the same statement, sorted.
func After(from, open []int64, transaction, offset int64) (progress []int64) {
	for _, id := range open {
		if id < transaction {
			progress = append(progress, id, 0)
		}
	}
	for len(from) > 0 && from[0] <= transaction {
		from = from[2:]
	}
	return append(append(progress, transaction, offset), from...)
}

// Front returns the last pair of a progress.
func Front(progress []int64) [2]int64 { return [2]int64(progress[len(progress)-2:]) }
