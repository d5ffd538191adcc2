package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// otherOffsets lists the tables that subscribers with names of their own have noted for the stream $1.
const otherOffsets = `
SELECT DISTINCT substr(messages, 10)
FROM {reading}
WHERE messages LIKE 'owner of %' AND consumer_group <> '' AND taken = ARRAY[$1::bigint]`

// offsetTables returns the unquoted names of the tables that hold a stream's groups.
func (one stream) offsetTables(ctx context.Context, on db.Session) (tables []string, err error) {
	if one.offsets != "" {
		tables = append(tables, one.usualOffsets)
	}
	if one.reading == "" {
		return tables, nil
	}
	err = db.Run(ctx, on, db.Call{SQL: one.in(otherOffsets), Args: []any{streams.Number(one.relation)}, Each: func(scan func(...any) error) error {
		var table string
		err := scan(&table)
		tables = append(tables, table)
		return err
	}})
	slices.Sort(tables)
	return slices.Compact(tables), err
}

const (
	// noGroup is a position beyond all rows.
	noGroup = `
SELECT ''::text AS name, ''::text AS offsets, '{}'::bigint[] AS stored, false AS reading, false AS retired,
       pg_snapshot_xmax(pg_current_snapshot()) AS transaction_id, 0::bigint AS "offset", '{}'::bigint[] AS ahead`
	// andGroups takes a position from another cluster for the beginning: it names a later transaction than the one that
	// wrote it, and would pass unread rows.
	andGroups = `
UNION ALL
SELECT consumer_group::text, $name, ` + streams.Position + `, $reading, $retired AND NOT $reading,
       CASE WHEN last_processed_transaction_id::text::bigint > next - ((next - xmin::text::bigint) & 4294967295) THEN '0'
       ELSE last_processed_transaction_id END, coalesce(offset_acked, 0), $progress
FROM (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) AS here (next), $table AS place`

	hasLease  = `EXISTS (SELECT FROM {reading} WHERE messages = $messages AND consumer_group = place.consumer_group AND until > now())`
	isRetired = `EXISTS (
  SELECT FROM {reading} WHERE messages = ` + streams.RetiredFrom + `$name AND consumer_group = place.consumer_group AND taken = ` + streams.Position + `)`
)

// withPositions returns the stream with a query for its offsets, which has a row for each group, and noGroup.
func (one stream) withPositions(ctx context.Context, on db.Session) (stream, error) {
	tables, err := one.offsetTables(ctx, on)
	groups := strings.NewReplacer("$reading", one.in(hasLease), "$retired", one.in(isRetired)).Replace(andGroups)
	if one.reading == "" {
		groups = strings.NewReplacer("$reading", "false", "$retired", "false").Replace(andGroups)
	}
	one.offsets = noGroup
	for _, table := range tables {
		one.offsets += strings.NewReplacer(
			"$table", pgx.Identifier{one.schema, table}.Sanitize(), "$name", collated(table),
			"$progress", streams.ProgressIn(one.reading), "$messages", collated(pgx.Identifier{one.schema, one.relation}.Sanitize()),
		).Replace(groups)
	}
	return one, err
}

// collated returns a text as SQL that can be looked up in an index.
func collated(text string) string { return `(` + lookout.Text(text) + ` COLLATE "default")` }

// listGroups counts up to $1 unread rows of each.
var listGroups = `
SELECT name, stored::text || offsets, reading, retired, unread.count, unread.oldest
FROM (
  SELECT *, CASE WHEN cardinality(ahead) > 2 THEN ahead ELSE ARRAY[transaction_id::text::bigint, "offset"] END AS progress FROM ({offsets}) AS place OFFSET 0
) AS place
CROSS JOIN LATERAL (
  SELECT count(*), (array_agg(created_at::timestamptz))[1] AS oldest FROM (` + streams.Unread("created_at", "$1::bigint") + `) AS first
) AS unread
WHERE offsets <> ''
ORDER BY name COLLATE "C", offsets`

// groups returns those of a stream that is withPositions.
func (one stream) groups(ctx context.Context, on db.Session, most int) (all []store.StreamGroup, err error) {
	err = on.Rows(ctx, one.in(listGroups), []any{most}, func(scan func(...any) error) error {
		group := store.StreamGroup{Stream: one.Name, Topic: topicOf(one.relation)}
		var oldest *time.Time
		err := scan(&group.Name, &group.Position, &group.Reading, &group.Retired, &group.Unread, &oldest)
		group.Oldest = db.OrZero(oldest)
		all = append(all, group)
		return err
	})
	return all, err
}

func topicOf(relation string) string { return strings.TrimPrefix(relation, "watermill_") }

// groupsOf reads the groups of a stream in a transaction of their own.
func (s *Store) groupsOf(ctx context.Context, one stream, most int) (all []store.StreamGroup, err error) {
	err = s.db.Transaction(ctx, func(on db.Session) error {
		if err := db.Run(ctx, on, db.Call{SQL: WatchSettings, Each: db.SkipRow}); err != nil {
			return err
		}
		placed, err := one.withPositions(ctx, on)
		if err == nil {
			all, err = placed.groups(ctx, on, most)
		}
		return err
	})
	return all, err
}

// streamGrants lists all streams, each with the grants that retiring its groups takes.
const streamGrants = `
SELECT format('%I.%I', nspname, relname), relname::text,
       format('GRANT USAGE ON SCHEMA %1$I TO %2$I; GRANT SELECT ON %1$I.%3$I', nspname, current_user, relname) || coalesce((
         SELECT format(', %I.%I', nspname, other.relname) FROM pg_class AS other
         WHERE other.relnamespace = class.relnamespace AND other.relname = ('watermill_offsets_' || substr(class.relname, 11))::name
       ), '') || format(' TO %I;', current_user) || coalesce((
         SELECT format(' GRANT SELECT, INSERT, UPDATE ON %I.oncebox_reading TO %I;', nspname, current_user) FROM pg_class AS other
         WHERE other.relnamespace = class.relnamespace AND other.relname = 'oncebox_reading'
       ), '')
FROM pg_class AS class
JOIN pg_namespace AS space ON space.oid = relnamespace
WHERE ` + isStream + `
ORDER BY nspname, relname`

func (s *Store) streamGrants(ctx context.Context) (all []store.HiddenStream, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, streamGrants, nil, func(scan func(...any) error) error {
			var one store.HiddenStream
			err := scan(&one.Stream, &one.Topic, &one.Grants)
			one.Topic = topicOf(one.Topic)
			all = append(all, one)
			return err
		})
	})
	return all, err
}

// StreamGroups returns the groups of the database's streams; see [store.Grouping]. It needs SELECT on the streams, on
// their offsets and on oncebox_reading.
func (s *Store) StreamGroups(ctx context.Context) (groups []store.StreamGroup, hidden []store.HiddenStream, err error) {
	const doing = "list groups of streams"
	if hidden, err = s.streamGrants(ctx); err != nil {
		return nil, nil, db.Unanswered(doing, err)
	}
	all, err := s.listStreams(ctx)
	if err != nil {
		return nil, nil, db.Unanswered(doing, err)
	}
	for _, one := range all {
		its, err := s.groupsOf(ctx, one, store.MaxCount)
		if db.SQLState(err) == db.InsufficientPrivilege {
			continue
		}
		if err != nil && !errors.Is(err, store.ErrNoTables) { // which was dropped meanwhile
			return nil, nil, db.Unanswered(doing, err)
		}
		groups = append(groups, its...)
		hidden = slices.DeleteFunc(hidden, func(other store.HiddenStream) bool { return other.Stream == one.Name })
	}
	return groups, hidden, nil
}

// Only a sweeper knows the time limit of streams. So it notes in the table sweep whom it waits for: part names the stream
// and the group, and position is when the wait began, in Unix seconds, or 0 once it has ended.
const (
	waitPrefix = "wait "
	endWaits   = `UPDATE oncebox.sweep SET position = 0 WHERE starts_with(part, $1) AND position <> 0`
	noteWait   = `
INSERT INTO oncebox.sweep AS sweep (part, done_at, position)
SELECT $4::text, oncebox.clock(), extract(epoch FROM $3::timestamptz + make_interval(secs => $1))::bigint
WHERE $3::timestamptz < ` + expiredBefore + `
ON CONFLICT (part) DO UPDATE SET done_at = excluded.done_at, position = excluded.position`
	// listWaits leaves out what no sweeper has confirmed lately, as when the time limit was removed.
	listWaits = `
SELECT part, position
FROM oncebox.sweep
WHERE starts_with(part, '` + waitPrefix + `') AND position <> 0 AND done_at > oncebox.clock() - interval '25 hours'
ORDER BY part COLLATE "C"`
)

// partOfWait is the name of a note. That with an empty group, less its last two bytes, begins those of a stream.
func partOfWait(stream, group string) string {
	names, _ := json.Marshal([2]string{stream, group}) // texts always encode
	return waitPrefix + string(names)
}

// noteWaits replaces the notes of a stream that is withPositions. limit are the arguments of expiredBefore.
func (s *Store) noteWaits(ctx context.Context, on db.Session, one stream, kept bool, limit []any) error {
	calls := []db.Call{{SQL: s.db.In(endWaits), Args: []any{strings.TrimSuffix(partOfWait(one.Name, ""), `"]`)}}}
	if kept {
		groups, err := one.groups(ctx, on, 1)
		if err != nil {
			return err
		}
		for _, group := range groups {
			if !group.Retired && !group.Oldest.IsZero() {
				calls = append(calls, db.Call{SQL: s.db.In(noteWait), Args: []any{limit[0], limit[1], group.Oldest, partOfWait(one.Name, group.Name)}})
			}
		}
	}
	return db.Run(ctx, on, calls...)
}

// StreamWaits returns the groups that hold back the clean-up of streams; see [store.Grouping].
func (s *Store) StreamWaits(ctx context.Context) (waits []store.StreamWait, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.db.In(listWaits), nil, func(scan func(...any) error) error {
			var part string
			var since int64
			var names [2]string
			if err := scan(&part, &since); err != nil {
				return err
			}
			err := json.Unmarshal([]byte(strings.TrimPrefix(part, waitPrefix)), &names)
			waits = append(waits, store.StreamWait{Stream: names[0], Group: names[1], Since: time.Unix(since, 0)})
			return err
		})
	})
	if err == nil && len(waits) > 0 {
		waits, err = s.withoutEnded(ctx, waits)
	}
	return waits, db.Unanswered("look for waits of streams", err)
}

// withoutEnded leaves out the waits that can be seen to have ended since the last sweep.
func (s *Store) withoutEnded(ctx context.Context, waits []store.StreamWait) ([]store.StreamWait, error) {
	all, err := s.listStreams(ctx)
	for _, one := range all {
		if !slices.ContainsFunc(waits, func(wait store.StreamWait) bool { return wait.Stream == one.Name }) {
			continue
		}
		groups, err := s.groupsOf(ctx, one, 1)
		if db.Refused(err) { // the sweeper's word stands
			continue
		}
		if err != nil {
			return nil, err
		}
		waits = slices.DeleteFunc(waits, func(wait store.StreamWait) bool {
			return wait.Stream == one.Name && !slices.ContainsFunc(groups, func(group store.StreamGroup) bool {
				return group.Name == wait.Group && !group.Retired && group.Unread > 0 && group.Oldest.Before(wait.Since)
			})
		})
	}
	return waits, err
}

const (
	mayRetireGroup = `
SELECT has_table_privilege($1::text, 'SELECT') AND has_table_privilege($1::text, 'INSERT') AND has_table_privilege($1::text, 'UPDATE')`
	// retireGroup: see [streams.RetiredFrom].
	retireGroup = `
INSERT INTO {reading} (messages, consumer_group, reader, until, taken)
VALUES (` + streams.RetiredFrom + `$1::text, $2, '00000000-0000-0000-0000-000000000000', 'infinity', $3::text::bigint[])
ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET taken = excluded.taken`
)

// retiringGroups returns the statements that retire groups, if the role may run them.
func (s *Store) retiringGroups(ctx context.Context, groups []store.StreamGroup) (calls []db.Call, err error) {
	if len(groups) == 0 {
		return nil, nil
	}
	all, err := s.listStreams(ctx)
	if err != nil {
		return nil, err
	}
	for _, group := range groups {
		at := slices.IndexFunc(all, func(one stream) bool { return one.Name == group.Stream })
		stored, table, valid := strings.Cut(group.Position, "}")
		if at < 0 || !valid {
			return nil, &refusal{fmt.Errorf("stream %s is gone or locked, or has no group %q", group.Stream, group.Name)}
		}
		if err := s.mayRetireGroup(ctx, all[at], group.Name, table); err != nil {
			return nil, err
		}
		calls = append(calls, db.Call{SQL: all[at].in(retireGroup), Args: []any{table, group.Name, stored + "}"}})
	}
	return calls, nil
}

func (s *Store) mayRetireGroup(ctx context.Context, of stream, group, table string) error {
	if of.reading == "" {
		return &refusal{fmt.Errorf("only other subscribers than oncebox's have read %s: delete the row of group %q from %s yourself",
			of.Name, group, pgx.Identifier{of.schema, table}.Sanitize())}
	}
	may := false
	if err := s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, mayRetireGroup, []any{of.reading}, &may) }); err != nil || may {
		return err
	}
	all, err := s.streamGrants(ctx)
	for _, one := range all {
		if one.Stream == of.Name {
			return &refusal{fmt.Errorf("%w: to retire a group of %s, have its owner run: %s", store.ErrNoRights, of.Name, one.Grants)}
		}
	}
	return err
}
