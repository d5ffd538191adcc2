package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// stream is a table of messages. The names of its other tables are quoted, or empty if they are missing.
type stream struct {
	store.StreamState
	schema, relation string // unquoted
	usualOffsets     string // likewise, whether or not it is missing
	offsets, reading string
	marked           bool // see streams.Mark
}

// isStream is a condition on pg_class AS class.
const isStream = `relname > 'watermill_' AND relname < 'watermilla' AND relkind = 'r' AND NOT relispartition AND relpersistence <> 't'
    AND 3 = (SELECT count(*) FROM pg_attribute WHERE attrelid = class.oid
             AND (attname IN ('offset', 'created_at') OR attname = 'transaction_id' AND atttypid = 'xid8'::regtype))`

// listStreams estimates as tableStates does. It skips a locked table, whose size it would have to wait for.
const listStreams = `
WITH found AS MATERIALIZED (
  SELECT class.oid, nspname, relname, reltuples, relpages, ('watermill_offsets_' || substr(relname, 11))::name AS offsets
  FROM pg_class AS class
  JOIN pg_namespace AS space ON space.oid = relnamespace
  WHERE ` + isStream + `
    AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(class.oid, 'SELECT')
    AND class.oid NOT IN (SELECT relation FROM pg_locks WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock'
                          AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
)
SELECT format('%I.%I', nspname, relname), nspname::text, relname::text, offsets::text,
       coalesce((SELECT name FROM format('%I.%I', nspname, offsets) AS name WHERE to_regclass(name) IS NOT NULL), ''),
       coalesce((SELECT name FROM format('%I.oncebox_reading', nspname) AS name WHERE to_regclass(name) IS NOT NULL), ''),
       obj_description(oid, 'pg_class') IS NOT DISTINCT FROM ` + streams.Mark + `,
       coalesce(CASE WHEN reltuples > 0 AND relpages > 0 THEN reltuples / relpages * (pg_relation_size(oid) / current_setting('block_size')::bigint) END,
                pg_stat_get_live_tuples(oid))::bigint,
       pg_stat_get_dead_tuples(oid), coalesce(pg_total_relation_size(oid), 0), pg_stat_get_tuples_inserted(oid)
FROM found
ORDER BY nspname, relname`

func (s *Store) listStreams(ctx context.Context) (all []stream, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, listStreams, nil, func(scan func(...any) error) error {
			var one stream
			err := scan(&one.Name, &one.schema, &one.relation, &one.usualOffsets, &one.offsets, &one.reading, &one.marked,
				&one.Rows, &one.DeadRows, &one.Bytes, &one.Inserted)
			all = append(all, one)
			return err
		})
	})
	return all, err
}

func (one stream) in(sql string) string {
	return strings.NewReplacer("{messages}", one.Name, "{offsets}", one.offsets, "{reading}", one.reading).Replace(sql)
}

// Streams returns the states of the database's streams; see [store.Streaming].
func (s *Store) Streams(ctx context.Context) ([]store.StreamState, error) {
	all, err := s.listStreams(ctx)
	states := make([]store.StreamState, len(all))
	for i, one := range all {
		states[i] = one.StreamState
	}
	return states, db.Unanswered("look at streams", err)
}

// ExpireStreams deletes old rows that every group has read; see [store.Streaming]. It needs DELETE on the streams, and
// SELECT on their offsets and on oncebox_reading. It does not wait for a retired group, and notes the others that it waits for.
func (s *Store) ExpireStreams(ctx context.Context, order store.ExpiryOrder) (done store.Swept, err error) {
	if order.After <= 0 {
		return done, fmt.Errorf("expire streams: After: %v is not positive", order.After)
	}
	all, err := s.listStreams(ctx)
	if err != nil {
		return done, db.Unavailable("list streams", err)
	}
	var failed []error
	for _, one := range all {
		if one.offsets == "" && !one.marked { // its groups may be anywhere
			continue
		}
		var removed int64
		err := s.db.Transaction(ctx, func(on db.Session) (err error) {
			removed, err = s.expireStream(ctx, on, one, order)
			return err
		})
		if state := db.SQLState(err); err == nil {
			done.Removed += removed
		} else if state != db.LockNotAvailable && state != db.DeadlockDetected {
			failed = append(failed, db.Unavailable("expire "+one.Name, err))
		}
	}
	if done.Done = order.Dry || done.Removed == 0; !done.Done { // a stream that fails must not hold up the others
		return done, nil
	}
	return done, errors.Join(failed...)
}

const (
	// readByAll are the rows up to the slowest group.
	readByAll = `
FROM {messages}
WHERE (transaction_id, "offset") <= ((SELECT transaction_id FROM slowest), (SELECT "offset" FROM slowest))`
	withSlowest = `WITH slowest AS (SELECT transaction_id, "offset" FROM ({offsets}) AS place WHERE NOT retired ORDER BY 1, 2 LIMIT 1) `
	countRead   = withSlowest + `SELECT count(*)` + readByAll + ` AND created_at < ` + expiredBefore
	// deleteRead looks only at the first rows, since their times have no index.
	deleteRead = withSlowest + `
DELETE FROM {messages}
WHERE ctid = ANY (ARRAY(SELECT ctid` + readByAll + ` ORDER BY transaction_id, "offset" LIMIT 5000)) AND created_at < ` + expiredBefore
	keepsOld = `SELECT ((SELECT created_at FROM {messages} ORDER BY transaction_id, "offset" LIMIT 1) < ` + expiredBefore + `) IS TRUE`
)

func (s *Store) expireStream(ctx context.Context, on db.Session, one stream, order store.ExpiryOrder) (removed int64, err error) {
	args := []any{db.Seconds(order.After), nil}
	if !order.Clock.IsZero() {
		args[1] = order.Clock
	}
	if err := db.Run(ctx, on, db.Unhurried, db.Call{SQL: expirySettings, Each: db.SkipRow}, db.Call{SQL: WatchSettings, Each: db.SkipRow}); err != nil {
		return 0, err
	}
	if one, err = one.withPositions(ctx, on); err != nil {
		return 0, err
	}
	if order.Dry {
		err = on.Row(ctx, one.in(s.db.In(countRead)), args, &removed)
		return removed, err
	}
	if removed, err = on.Exec(ctx, one.in(s.db.In(deleteRead)), args); err != nil {
		return 0, err
	}
	kept := false
	if err := on.Row(ctx, one.in(s.db.In(keepsOld)), args, &kept); err != nil {
		return 0, err
	}
	if err := s.noteWaits(ctx, on, one, kept, args); err != nil || kept && removed == 0 {
		return 0, err // a group is behind, so the doctor goes on showing the stream
	}
	_, err = on.Exec(ctx, s.db.In(noteExpiry), []any{"stream " + one.Name, removed})
	return removed, err
}
