package migrations_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
)

// sampledRows has the marker in partitions, in an index's expression, and in columns with checks and partial indexes.
const sampledRows = `
INSERT INTO oncebox.dead_letter (id, attempts, consumer, class, reason, topic, message_id, metadata, payload)
SELECT gen_random_uuid(), 1, 1, 'permanent', 'marker', 'marker', 'marker', '{"to": "marker"}', 'marker' FROM generate_series(1, 3);
INSERT INTO oncebox.outbox (id, slot, bucket, message_id, topic, ordering_key, headers, payload)
SELECT i, i % 2, 0, 'marker', 'marker', 'marker', '{"to": "marker"}', 'marker' FROM generate_series(1, 6) AS i;
INSERT INTO oncebox.idempotency_store (claim_id, consumer, locked_until, scope, idempotency_key, response_body)
SELECT gen_random_uuid(), 1, now(), 'marker', 'marker' || i, 'marker' FROM generate_series(1, 3) AS i;
INSERT INTO oncebox.saga_log SELECT gen_random_uuid(), 1, now(), 0, false, '', '', '', 'marker', 'marker', 'marker' FROM generate_series(1, 3);
ANALYZE oncebox.dead_letter, oncebox.outbox, oncebox.idempotency_store, oncebox.saga_log`

func texts(t *testing.T, conn *pgx.Conn, sql string) []string {
	t.Helper()
	rows, err := conn.Query(t.Context(), sql)
	require.NoError(t, err)
	found, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return found
}

func TestUp_DiscardsSamplesOfContentAndRewritesNoTable(t *testing.T) {
	t.Parallel()
	conn := dial(t, pgtest.Empty(t))
	upTo(t, conn, 10)
	const sampled = `SELECT DISTINCT tablename::text FROM pg_stats WHERE schemaname = 'oncebox' AND concat(most_common_vals, histogram_bounds) ~ 'marker|6d61726b6572'`
	const files = `SELECT relname || relfilenode FROM pg_class WHERE relnamespace = 'oncebox'::regnamespace AND (relkind = 'r' OR relname ~ 'once$') ORDER BY 1`
	exec(t, conn, sampledRows)
	require.Subset(t, texts(t, conn, sampled), []string{"outbox", "outbox_slot_1", "dead_letter_topic", "idempotency_store"})
	before := texts(t, conn, files)

	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
	require.Empty(t, texts(t, conn, sampled))
	require.Subset(t, texts(t, conn, files), before)
	exec(t, conn, sampledRows)
	require.Empty(t, texts(t, conn, sampled))
	_, err := conn.Exec(t.Context(), `UPDATE oncebox.idempotency_store SET scope = ''`)
	require.ErrorContains(t, err, "idempotency_store_key_fits")

	// A new column is one of these, or gets no statistics and is searched by an erasure.
	harmless := strings.Fields(`broker caller class command currency done event failure_class fingerprint known mark name namespace parameters part
		place provider response_digest response_omitted rules status step terms verb`)
	require.Subset(t, harmless, texts(t, conn, `
SELECT DISTINCT attname::text FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
WHERE relnamespace = 'oncebox'::regnamespace AND relkind IN ('r', 'p') AND atttypid = ANY ('{text,json,jsonb,bytea}'::regtype[])
  AND attstattarget IS DISTINCT FROM 0`))
}

func TestUp_OutlastsTheStatementTimeoutAndAViewOfContent(t *testing.T) {
	t.Parallel()
	database := pgtest.Empty(t)
	conn := dial(t, database)
	upTo(t, conn, 10)
	exec(t, conn, sampledRows+`;
CREATE VIEW public.reasons AS SELECT reason FROM oncebox.dead_letter;
CREATE FUNCTION public.hurried() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN ASSERT current_query() !~ 'SET STATISTICS' OR current_setting('statement_timeout') = '0'; END $$;
CREATE EVENT TRIGGER hurried ON ddl_command_start EXECUTE FUNCTION public.hurried();
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET statement_timeout = 60000', current_database()); END $$`)
	conn = dial(t, database)
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{}))
	require.Equal(t, []string{"1min"}, texts(t, conn, `SHOW statement_timeout`))
	require.Equal(t, []string{"reason"}, texts(t, conn, `
SELECT attname::text FROM pg_stats WHERE tablename = 'dead_letter' AND attname IN ('reason', 'topic', 'message_id', 'metadata', 'payload')`))
}
