package relay

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// slots is the size of the ring that holds messages; slotIDs is how many ids a slot holds.
const (
	slots   = 64
	slotIDs = 1 << 20
)

// windowStatements open windows and keep the ring.
type windowStatements struct {
	open, ticked, tick, forgetTicks, moveDue, used, current string
	keep, lockCursors, restore                              string
}

func newWindowStatements(in func(string) string) windowStatements {
	return windowStatements{
		open: in(openWindow), ticked: in(readSequence), tick: in(insertTick), forgetTicks: in(forgetTicks),
		moveDue: in(moveDue), used: in(usedSlots), current: in(currentSlot),
		keep: in(keepCursors), lockCursors: in(lockCursors), restore: in(restoreCursors),
	}
}

// openWindow takes the snapshot that ends the next window. The window's messages come from transactions
// that had not finished in prev, and "first" is the lowest ID that those can have. A tick with an ID up
// to first gives the window's lower bound.
//
// Invariant: a snapshot's xmax is the last finished ID + 1, not the next to be assigned: IDs from xmax on may
// predate the snapshot. So a tick has its own transaction ID, assigned after the sequence was read.
const openWindow = `
SELECT pg_current_snapshot()::text, sequence.last_value,` + thisServer + `,
       (SELECT least(extract(epoch FROM due_at) - extract(epoch FROM oncebox.clock()), 3600)::float8 FROM oncebox.outbox_delayed` + db.ByIndex + ` ORDER BY due_at, id LIMIT 1),
       coalesce(asked.prev::text, ''),
       coalesce((SELECT tick.last_id FROM oncebox.outbox_tick AS tick` + db.ByIndex + ` WHERE tick.xid <= asked.first ORDER BY tick.xid DESC LIMIT 1), 0)
FROM oncebox.outbox_id AS sequence
LEFT JOIN LATERAL (
  SELECT prev, least(pg_snapshot_xmax(prev), (
    SELECT running
    FROM pg_snapshot_xip(prev) AS running
    WHERE pg_visible_in_snapshot(running, pg_current_snapshot())
    ORDER BY running LIMIT 1
  )) AS first
  FROM (SELECT one::pg_snapshot AS prev FROM unnest(string_to_array($1, ' ')) AS one) AS given
) AS asked ON true`

// Open takes the snapshot that ends the next window; see [store.Outbox].
func (s *Store) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	opening := store.Opening{Starts: make(map[string]int64, len(beginnings))}
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.window.open, []any{strings.Join(beginnings, " ")}, func(scan func(...any) error) error {
			var beginning string
			var start int64
			var dueIn *float64
			err := scan(&opening.Cur, &opening.High, &opening.Incarnation, &dueIn, &beginning, &start)
			if dueIn != nil {
				opening.Due, opening.NextDue = *dueIn <= 0, time.Duration(max(0, *dueIn)*float64(time.Second))
			}
			opening.Starts[beginning] = start
			return err
		})
	})
	return opening, db.Unavailable("open window", err)
}

// Statements of a tick. The number is taken after the sequence was read, in a transaction
// that has none yet. Each round reads again all that follows a tick, so a fast stream gets one for every 256 messages.
//
// Invariant: the sequence is read by the function, which locks it. A plain SELECT may see it
// in the middle of nextval(), up to 32 ahead, and a window that begins there loses messages.
const (
	readSequence = `SELECT set_config('oncebox_tick.last_id', pg_sequence_last_value('oncebox.outbox_id')::text, true)`
	insertTick   = `
INSERT INTO oncebox.outbox_tick (xid, last_id)
SELECT pg_current_xact_id(), current_setting('oncebox_tick.last_id')::bigint
WHERE NOT EXISTS (
  SELECT FROM (SELECT last_id, at FROM oncebox.outbox_tick` + db.ByIndex + ` ORDER BY xid DESC LIMIT 1) AS latest
  WHERE latest.last_id = current_setting('oncebox_tick.last_id')::bigint
     OR latest.last_id > current_setting('oncebox_tick.last_id')::bigint - 256 AND latest.at > clock_timestamp() - interval '900 milliseconds'
)
ON CONFLICT DO NOTHING`
	// forgetTicks deletes the ticks before the oldest that a bucket may still need.
	forgetTicks = `
DELETE FROM oncebox.outbox_tick
WHERE xid < (
  SELECT kept.xid
  FROM oncebox.outbox_tick AS kept
  WHERE kept.xid <= (
    SELECT pg_snapshot_xmin(prev) FROM oncebox.outbox_position ORDER BY pg_snapshot_xmin(prev) LIMIT 1
  )
  ORDER BY kept.xid DESC LIMIT 1
)`
)

// moveDue moves delayed messages in the order in which they became due. One transaction at
// a time does it.
const moveDue = `
WITH turn AS MATERIALIZED (
  SELECT pg_try_advisory_xact_lock($1) AS mine
), due AS (
  DELETE FROM oncebox.outbox_delayed
  WHERE ctid = ANY (ARRAY(
    SELECT ctid
    FROM oncebox.outbox_delayed
    WHERE (SELECT mine FROM turn) AND due_at <= (SELECT oncebox.clock())
    ORDER BY due_at, id
    LIMIT $2
    FOR UPDATE SKIP LOCKED
  ))
  RETURNING bucket, message_id, topic, ordering_key, headers, payload, due_at, id
)
INSERT INTO oncebox.outbox (id, slot, bucket, message_id, topic, ordering_key, headers, payload)
SELECT drawn.new_id, (drawn.new_id >> 20) & 63, drawn.bucket, drawn.message_id, drawn.topic, drawn.ordering_key, drawn.headers, drawn.payload
FROM (
  SELECT nextval('oncebox.outbox_id') AS new_id, sorted.*
  FROM (SELECT * FROM due ORDER BY due_at, id) AS sorted
  OFFSET 0
) AS drawn
RETURNING 1`

// MoveDue moves due delayed messages into the outbox; see [store.Outbox]. Deleting them assigns the
// transaction ID before their message numbers are drawn.
func (s *Store) MoveDue(ctx context.Context, limit int) (moved int, err error) {
	if limit < 1 {
		return 0, fmt.Errorf("move delayed messages: limit: %d is less than 1", limit)
	}
	err = s.db.Pipeline(ctx, db.Call{
		SQL: s.sql.window.moveDue, Args: []any{db.OrderingLock(s.db.Schema, "delayed messages"), limit},
		Each: func(func(...any) error) error { moved++; return nil },
	})
	if err == nil && moved > 0 {
		s.sender.Ring()
	}
	return moved, db.Unavailable("move delayed messages", err)
}
