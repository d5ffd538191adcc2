// Package streams has what the subscriber, the broker and the store know alike of watermill-sql's streams. In its SQL,
// {messages} and {offsets} stand for the tables of a stream.
package streams

import (
	"fmt"
	"hash/fnv"
)

// Published is the key of a context value: a *bell.Bell that rings when the topic of a subscription has new messages.
type Published struct{}

// Mark is the comment, in SQL, on a table that has Watermill's name for its topic. If it has no table of offsets, it has no group.
const Mark = `'topic of oncebox'`

// Number returns the number that stands for a text in locks, and in the table oncebox_reading.
func Number(text string) int64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text))
	return int64(sum.Sum64())
}

// OldestWriter selects the oldest open transaction that has written to this database, if a later one has ended. One that
// is not in pg_stat_activity is assumed to belong to this database.
const OldestWriter = `
SELECT writer FROM pg_snapshot_xip(pg_current_snapshot()) AS writer
WHERE NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = writer::xid AND datname <> current_database())
ORDER BY writer LIMIT 1`

// FindHolder returns the fields of a [Holder], or no row if no message waits behind a transaction. A restored row, whose
// transaction this cluster has not reached, waits for a repair instead.
const FindHolder = `
SELECT writer::xid::text, coalesce((SELECT min(pid) FROM pg_stat_activity WHERE backend_xid = writer::xid), 0),
       extract(epoch FROM clock_timestamp() - first.created_at::timestamptz)::float8
FROM (` + OldestWriter + `) AS oldest
CROSS JOIN LATERAL (
  SELECT created_at FROM {messages}
  WHERE transaction_id > writer AND transaction_id < pg_snapshot_xmax(pg_current_snapshot())
  ORDER BY transaction_id LIMIT 1
) AS first`

// Holder is the transaction behind which the messages of a stream wait.
type Holder struct {
	// Transaction is its ID, and Process that of its session, or 0.
	Transaction string
	Process     int
	// Seconds is the age of the first message that waits.
	Seconds float64
}

// Fields returns the targets for a row of [FindHolder].
func (h *Holder) Fields() []any { return []any{&h.Transaction, &h.Process, &h.Seconds} }

// String says where an operator finds it.
func (h *Holder) String() string {
	if h.Process == 0 {
		return fmt.Sprintf("transaction %s (see pg_prepared_xacts)", h.Transaction)
	}
	return fmt.Sprintf("transaction %s (pid %d in pg_stat_activity)", h.Transaction, h.Process)
}
