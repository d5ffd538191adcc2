package sqlqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

var _ horizon.Watched = (*connection)(nil)

// readStanding reads the first 10,000 unread rows, and no more. Beyond those it goes by the offsets.
var readStanding = `
WITH reached AS (
  {groups}
  SELECT '{0,0}'::bigint[] AS progress, 0::bigint AS "offset", false AS known
  ORDER BY known DESC LIMIT 1
), ahead AS (
  SELECT count(*) AS rows, min(page."offset") AS first, min(created_at::timestamptz) AS oldest,
         min(page."offset") FILTER (WHERE transaction_id >= progress[cardinality(progress) - 1]::text::xid8) AS beyond
  FROM reached, LATERAL (` + streams.Unread("created_at", "10000") + `) AS page
), oldest AS (
  SELECT transaction_id, "offset", created_at::timestamptz FROM {messages} ORDER BY 1, 2 LIMIT 1
)
SELECT to_regclass($1::text)::oid::text, now(), (SELECT known FROM reached), (SELECT "offset" FROM reached), (SELECT progress FROM reached),
       ahead.first, ahead.oldest,
       CASE WHEN ahead.rows < 10000 THEN ahead.rows
            ELSE greatest(ahead.rows, (SELECT "offset" FROM {messages} ORDER BY transaction_id DESC, "offset" DESC LIMIT 1) - ahead.beyond + 1) END,
       coalesce((SELECT "offset" FROM oldest), 0), (SELECT created_at FROM oldest),
       EXISTS (SELECT FROM oldest, reached WHERE ARRAY[transaction_id::text::bigint, oldest."offset"] <= progress[cardinality(progress) - 1:]),
       (SELECT coalesce(pg_sequence_last_value(counter), 0)
        FROM to_regclass(pg_get_serial_sequence($1::text, 'offset')) AS counter WHERE has_sequence_privilege(counter, 'SELECT, USAGE')),
       ahead.rows = 0 AND EXISTS (
         SELECT FROM pg_locks
         WHERE relation = to_regclass($1::text) AND mode = 'RowExclusiveLock'
           AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
       ),
       pg_stat_get_tuples_deleted(to_regclass($1::text)), coalesce(nullif(pg_relation_filenode(to_regclass($1::text)), to_regclass($1::text)::oid)::bigint, 0)
FROM ahead`

// sight is the result of readStanding. Its pointers are nil for what is missing or hidden.
type sight struct {
	table       string
	now         time.Time
	hasGroup    bool // otherwise it would begin at the start
	acked       int64
	progress    []int64
	firstUnread *int64
	oldest      *time.Time
	unread      int64
	first       int64      // the offset of the table's first row, or 0
	firstAt     *time.Time // of the table's first row
	keepsRead   bool       // a row that the group has read is still there
	issued      *int64     // the last offset
	isWritten   bool       // no row is unread, and an open transaction may have taken offsets
	deleted     int64      // by the server's statistics, which lag, and begin anew after a crash
	file        int64      // 0 unless the table was rewritten, as by TRUNCATE
}

// Standing takes one statement; see [horizon.Watched]. Its mark has the time of the look in At, the count of deleted rows in Acks, and the
// table's file in Last. For a rewind, Next has under 1 and 2 the transaction and the offset up to which the group has read without a gap.
func (c *connection) Standing(ctx context.Context, group, topic string, last horizon.Mark) (found horizon.Standing, err error) {
	s, err := c.look(ctx, group, topic)
	if errors.Is(err, errMissing) {
		return horizon.Standing{Mark: last}, nil
	} else if err != nil {
		return found, fmt.Errorf("find the group's position: %w", err)
	}
	if found.Mark.Topic = s.table; s.hasGroup {
		found.Unread = &s.unread
	}
	found.Mark.At, found.Mark.First, found.Mark.Unread = s.now, s.first, s.unread
	found.Mark.Acks, found.Mark.Last = s.deleted, s.file
	next := s.acked + 1
	switch {
	case s.unread > 0:
		next, found.Oldest = *s.firstUnread, *s.oldest
	case s.isWritten:
		next = max(next, last.Next[0])
	case s.issued != nil:
		next = max(next, *s.issued+1)
	}
	found.Mark.Next, found.Gap = map[int32]int64{0: next, 1: s.progress[0], 2: s.progress[1]}, s.gapSince(last, next)
	return found, nil
}

// gapSince finds the rows that were deleted before the offset next. Rows are deleted in their order, so while a read one is left, a gap in
// the offsets is that of a rollback.
func (s sight) gapSince(last horizon.Mark, next int64) horizon.Gap {
	hadRows, isNewer := last.First > 0, s.firstAt == nil || s.firstAt.After(last.At)
	isAnother := last.Topic != "" && last.Topic != s.table || s.issued != nil && *s.issued+1 < last.Next[0]
	from := max(s.acked+1, last.Next[0])
	switch {
	case isAnother: // a dump keeps the rows
		return horizon.Gap{Remade: hadRows && isNewer}
	case s.first == 1 && last.Next[0] > 1 && isNewer && s.file != 0: // TRUNCATE has restarted the offsets
		return horizon.Gap{Remade: true}
	case s.keepsRead, next <= from, s.lacksOnlyRead(last), last.Topic == "" && s.acked == 0:
		return horizon.Gap{}
	}
	return horizon.Gap{Count: next - from, Where: fmt.Sprintf("offsets %d to %d", from, next-1), Doubtful: !hadRows || last.Unread == 0 && !last.Starting}
}

// lacksOnlyRead reports whether nothing shows that an unread row was deleted since the last look. A rollback or a crash uses offsets up too.
func (s sight) lacksOnlyRead(last horizon.Mark) bool {
	hasReadAllSeen := last.Unread == 0 || s.acked+1-last.Next[0] >= last.Unread
	deleted, read := s.deleted-last.Acks, max(s.acked+1-cmp.Or(last.First, last.Next[0]), 0)
	isCounted := deleted != 0 || last.First == 0
	return hasReadAllSeen && s.file == last.Last && (last.Swept || isCounted && deleted <= read)
}

func (c *connection) look(ctx context.Context, group, topic string) (s sight, err error) {
	table, err := c.tableOf(topic)
	if err != nil {
		return s, err
	}
	groups, err := c.groupsOf(ctx, table, topic)
	if err != nil {
		return s, err
	}
	sql := strings.NewReplacer("{messages}", table, "{groups}", groups).Replace(readStanding)
	err = c.config.Pool.QueryRow(ctx, sql, table, group).Scan(
		&s.table, &s.now, &s.hasGroup, &s.acked, &s.progress,
		&s.firstUnread, &s.oldest, &s.unread, &s.first, &s.firstAt, &s.keepsRead, &s.issued, &s.isWritten, &s.deleted, &s.file)
	if err != nil {
		c.groups.Delete(topic)
	}
	return s, err
}

// ownGroup is the part of readStanding that needs the tables which the first subscriber makes.
const ownGroup = `SELECT {progress} AS progress, coalesce(offset_acked, 0) AS "offset", true AS known FROM {offsets} AS place WHERE consumer_group = $2 UNION ALL`

// noOffsets stands for the table of offsets until then.
const noOffsets = `(SELECT ''::text AS consumer_group, 0::bigint AS offset_acked, '0'::xid8 AS last_processed_transaction_id WHERE false)`

// groupsOf returns ownGroup for a topic, and asks only until it has found those tables. For a queue the error is errMissing too.
func (c *connection) groupsOf(ctx context.Context, table, topic string) (string, error) {
	cached, _ := c.groups.Load(topic)
	if groups, ok := cached.(string); ok {
		return groups, nil
	}
	if found, err := c.shapeOf(ctx, topic); err != nil || !found.stream {
		return "", cmp.Or(err, errMissing)
	}
	if err := streams.Locked(ctx, c.config.Pool, table); err != nil { // other consumers wait for this answer
		return "", err
	}
	var reading string
	offsets, err := c.offsetsOf(ctx, table, topic)
	if offsets != "" {
		err = c.config.Pool.QueryRow(ctx, findBeside, table, "oncebox_reading").Scan(&reading)
	}
	groups := strings.NewReplacer("{progress}", streams.ProgressIn(reading), "{offsets}", cmp.Or(offsets, noOffsets)).Replace(ownGroup)
	if reading != "" {
		c.groups.Store(topic, groups)
	}
	return groups, err
}
