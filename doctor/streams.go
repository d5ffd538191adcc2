package doctor

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

func streamChecks() []check {
	return []check{
		{Finding{
			Rule: "stream-restored", Severity: Wrong,
			Means:  "A stream of watermill-sql was copied from another server, for example by restoring a dump, and holds its transaction IDs",
			Hurts:  "sqlqueue refuses the stream. Other subscribers skip the messages that are published from now on",
			Remedy: "Run docs/operations/renumber-stream.sql for the topic",
		}, func(f Facts, find finder) {
			for _, table := range f.server.RestoredStreams {
				find(table, "its transaction IDs come from another server")
			}
		}},
	}
}

// streamTables lists the tables of streams that the role may read, and whether they hold positions or messages.
const streamTables = `
SELECT class.relnamespace::regnamespace || '.' || quote_ident(class.relname), id.attname <> 'transaction_id'
FROM pg_attribute AS id
JOIN pg_class AS class ON class.oid = id.attrelid AND class.relkind IN ('r', 'p') AND NOT class.relispartition AND class.relpersistence <> 't'
WHERE id.attname IN ('transaction_id', 'last_processed_transaction_id') AND id.atttypid = 'xid8'::regtype
  AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = class.oid AND attname IN ('offset', 'offset_acked'))
  AND has_schema_privilege(class.relnamespace, 'USAGE') AND has_table_privilege(class.oid, 'SELECT')
ORDER BY 1`

type streamTable struct {
	Name      string
	Positions bool
}

// ofStream begins the name under which a sweeper notes that it limits a stream.
const ofStream = "stream "

// keptStreams returns a kind of kept rows for each stream.
func keptStreams(ctx context.Context, q *questions) (kinds []keptKind) {
	for _, one := range ask(ctx, q, pgx.RowToStructByPos[streamTable], streamTables) {
		if name := ofStream + one.Name; !one.Positions {
			kinds = append(kinds, keptKind{what: name, part: name, query: `SELECT created_at::timestamptz AS at FROM ` + one.Name + ` ORDER BY transaction_id LIMIT 1`})
		}
	}
	return kinds
}

// These are the two signs by which package sqlqueue knows a restored stream.
const (
	messageAhead = `
SELECT coalesce((SELECT transaction_id FROM {table} ORDER BY transaction_id DESC LIMIT 1) >= pg_snapshot_xmax(pg_current_snapshot()), false)`
	positionAhead = `
SELECT EXISTS (
  SELECT FROM {table}, (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) AS here (next)
  WHERE last_processed_transaction_id::text::bigint > next - ((next - xmin::text::bigint) & 4294967295)
)`
)

// restoredStreams returns the tables of streams that hold transaction IDs of another cluster.
func restoredStreams(ctx context.Context, q *questions) (restored []string) {
	for _, one := range ask(ctx, q, pgx.RowToStructByPos[streamTable], streamTables) {
		sql := messageAhead
		if one.Positions {
			sql = positionAhead
		}
		if ahead := ask(ctx, q, pgx.RowTo[bool], strings.Replace(sql, "{table}", one.Name, 1)); len(ahead) > 0 && ahead[0] {
			restored = append(restored, one.Name)
		}
		if refused, is := errors.AsType[*pgconn.PgError](q.err); is && refused.Code == "42P01" { // it was dropped meanwhile
			q.err = nil
		}
	}
	return restored
}
