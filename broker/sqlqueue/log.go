package sqlqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

var _ horizon.Log = (*connection)(nil)

// Backlog has no limit, since the sweeper keeps the rows that a group has not read; see [horizon.Pausable].
func (*connection) Backlog(context.Context, string) horizon.Backlog { return horizon.Backlog{} }

// lastSkipped finds the last row that precedes all from the time $1 on and is not beyond the pair $2, the open transactions, and the
// last row that precedes those too.
const lastSkipped = `
WITH bound AS (
  (SELECT transaction_id, "offset" FROM {messages} WHERE $1::timestamptz IS NOT NULL AND created_at >= $1::timestamptz ORDER BY 1, 2 LIMIT 1)
  UNION ALL SELECT pg_snapshot_xmax(pg_current_snapshot()), 0
  UNION ALL SELECT ($2::bigint[])[1]::text::xid8, ($2::bigint[])[2] + 1
  ORDER BY 1, 2 LIMIT 1
), skipped AS NOT MATERIALIZED (
  SELECT transaction_id, "offset" FROM {messages} WHERE (transaction_id, "offset") < ((SELECT transaction_id FROM bound), (SELECT "offset" FROM bound))
), open AS (` + streams.Open + `)
SELECT front.transaction_id::text::bigint, front."offset", ARRAY(SELECT id FROM open ORDER BY id), coalesce(sure.transaction_id, '0')::text, coalesce(sure."offset", 0)
FROM (SELECT * FROM skipped ORDER BY 1 DESC, 2 DESC LIMIT 1) AS front
LEFT JOIN (
  SELECT * FROM skipped WHERE transaction_id < coalesce((SELECT min(id)::text::xid8 FROM open), pg_snapshot_xmax(pg_current_snapshot()))
  ORDER BY 1 DESC, 2 DESC LIMIT 1
) AS sure ON true`

// Position skips no row that is still to commit; see [horizon.Log].
func (c *connection) Position(ctx context.Context, group, topic string, from time.Time) (at horizon.Position, err error) {
	found, err := c.shapeOf(ctx, topic)
	if errors.Is(err, errMissing) {
		return at, nil
	} else if err != nil || !found.stream {
		return at, cmp.Or(err, horizon.ErrNoLog)
	}
	if has, err := c.hasGroup(ctx, found.table, group, topic); has || err != nil {
		return at, cmp.Or(err, horizon.ErrHasPosition)
	}
	var since *time.Time
	if !from.IsZero() {
		since = &from
	}
	return c.positionAt(ctx, found.table, since, nil)
}

func (c *connection) positionAt(ctx context.Context, table string, since *time.Time, atMost []int64) (at horizon.Position, err error) {
	var transaction, last, offset int64
	var open []int64
	switch err := c.config.Pool.QueryRow(ctx, strings.ReplaceAll(lastSkipped, "{messages}", table), since, atMost).Scan(&transaction, &last, &open, &at.Within, &offset); {
	case err == nil:
		at.Offsets, at.Progress = map[int32]int64{0: offset}, streams.After(nil, open, transaction, last)
	case !errors.Is(err, pgx.ErrNoRows):
		return at, fmt.Errorf("find the position: %w", err)
	}
	return at, nil
}

// moveBack sets the position of the group $1, if that is earlier. It writes the row in any case, which voids any progress beyond it.
const moveBack = `
UPDATE {offsets} SET (last_processed_transaction_id, offset_acked) = (
  SELECT $2::text::xid8, $3::bigint UNION ALL SELECT last_processed_transaction_id, coalesce(offset_acked, 0) ORDER BY 1, 2 LIMIT 1
)
WHERE consumer_group = $1`

// Rewind goes by the time, and by the mark of Standing. It does nothing
// in the service's own database, where the positions were restored too; see [horizon.Log].
func (c *connection) Rewind(ctx context.Context, group, topic string, to horizon.Position) (begins horizon.Position, err error) {
	found, err := c.shapeOf(ctx, topic)
	switch {
	case errors.Is(err, errMissing):
		return begins, nil
	case err != nil:
		return begins, err
	case !found.stream && c.isOwn:
		return begins, nil
	case !found.stream:
		return begins, horizon.ErrNoLog
	case to.Time.IsZero() && to.Within != "": // where it was to begin
		begins = to
	case !to.Time.IsZero():
		var read []int64
		if transaction, has := to.Offsets[1]; has { // one that was open then has dated its rows earlier
			read = []int64{transaction, to.Offsets[2]}
		}
		if begins, err = c.positionAt(ctx, found.table, &to.Time, read); err != nil {
			return begins, err
		}
	}
	offsets, err := c.offsetsOf(ctx, found.table, topic)
	if err == nil && offsets != "" && !c.isOwn {
		_, err = c.config.Pool.Exec(ctx, strings.ReplaceAll(moveBack, "{offsets}", offsets), group, cmp.Or(begins.Within, "0"), begins.Offsets[0])
	}
	return begins, err
}

// findBeside returns the quoted name of the table $2 in the schema of $1, or "".
const findBeside = `SELECT coalesce(to_regclass(format('%s.%I', relnamespace::regnamespace, $2::text))::text, '') FROM pg_class WHERE oid = to_regclass($1::text)`

func (c *connection) offsetsOf(ctx context.Context, table, topic string) (quoted string, err error) {
	name := "watermill_offsets_" + topic
	if c.config.Tables != nil {
		_, name = c.config.Tables(topic)
	}
	err = c.config.Pool.QueryRow(ctx, findBeside, table, name).Scan(&quoted)
	return quoted, err
}

func (c *connection) hasGroup(ctx context.Context, table, group, topic string) (has bool, err error) {
	offsets, err := c.offsetsOf(ctx, table, topic)
	if err == nil && offsets != "" {
		err = c.config.Pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+offsets+` WHERE consumer_group = $1)`, group).Scan(&has)
	}
	if err != nil {
		return false, fmt.Errorf("look up the group: %w", err)
	}
	return has, nil
}

// firstOffset returns that of the oldest row, or else of the next. Rows are deleted in the order of the key.
//
// The sequence may be hidden from this role, and the statistics may be off or reset. Then the table's files tell: an index has a second page
// from its first row on, and TRUNCATE makes a new file. The result is 0 if they show that rows were there.
const firstOffset = `
SELECT coalesce(
  (SELECT min("offset") FROM (SELECT "offset" FROM {messages} ORDER BY transaction_id, "offset" LIMIT 10000) AS oldest),
  (SELECT last_value + 1 FROM pg_sequences WHERE format('%I.%I', schemaname, sequencename) = pg_get_serial_sequence($1::text, 'offset')),
  nullif(pg_stat_get_tuples_deleted(to_regclass($1::text)), 0) + 1,
  (SELECT 0 FROM pg_index WHERE indrelid = to_regclass($1::text) AND indisprimary
     AND (pg_relation_size(indexrelid) > current_setting('block_size')::int OR pg_relation_filenode(indrelid) <> indrelid)),
  1),
  (SELECT created_at::timestamptz FROM {messages} ORDER BY transaction_id, "offset" LIMIT 1)`

// Lost also counts a first row that was rolled back; see [horizon.Log].
func (c *connection) Lost(ctx context.Context, topic string, had time.Time) (string, error) {
	var first int64
	var firstAt *time.Time
	found, err := c.shapeOf(ctx, topic)
	if err == nil {
		err = c.config.Pool.QueryRow(ctx, strings.ReplaceAll(firstOffset, "{messages}", found.table), found.table).Scan(&first, &firstAt)
	}
	switch {
	case err != nil && !errors.Is(err, errMissing):
		return "", fmt.Errorf("look for the topic's beginning: %w", err)
	case err == nil && first == 0:
		return "its table was emptied", nil
	case first > 1:
		return fmt.Sprintf("its rows begin at offset %d", first), nil
	case !had.IsZero() && (firstAt == nil || firstAt.After(had)):
		return horizon.Remade, nil
	}
	return "", nil
}
