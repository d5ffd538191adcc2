package sqlqueue

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// ErrRestored means that a stream holds transaction IDs of another Postgres cluster, as after a dump or logical
// replication. Reading on would skip messages. Subscribe returns it; a running subscription logs it and waits for
// the repair that it names.
var ErrRestored = errors.New("stream holds transaction IDs of another cluster, and would skip messages: repair it with docs/operations/renumber-stream.sql")

// findRestored reports whether the group's position names a later transaction than the one that wrote it, which
// stays true when the cluster's IDs have caught up, or whether a message names one that has not ended. xmin has
// only the low 32 bits of an ID, and is taken to mean the latest transaction that matches.
//
// Invariant: it runs before its transaction writes the position, whose xmin would be beyond next.
const findRestored = `
SELECT EXISTS (
  SELECT FROM {offsets}, (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) AS here (next)
  WHERE consumer_group = $1 AND last_processed_transaction_id::text::bigint > next - ((next - xmin::text::bigint) & 4294967295)
) OR coalesce(
  (SELECT transaction_id FROM {messages} ORDER BY transaction_id DESC LIMIT 1) >= pg_snapshot_xmax(pg_current_snapshot()), false
)`

// refuseRestored reads the answer of findRestored.
func (s *stream) refuseRestored(answer pgx.Row) error {
	var restored bool
	if err := answer.Scan(&restored); err != nil || !restored {
		return err
	}
	return fmt.Errorf("%s: %w", s.messages, ErrRestored)
}
