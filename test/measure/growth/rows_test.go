package growth_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

// many is how many rows a table gets.
const many = 100_000

// stayingSmall are the tables that grow with the program, and not with its messages. Relays keep outbox_cursor below 500 kB.
var stayingSmall = regexp.MustCompile(`^(consumer|consumer_contract|report|sweep|schema_version|saga_definition|inbox_retrier|outbox_(origin|relay|bucket|cursor|staged))$`)

// compactCursors leaves the last cursor of each bucket, as a relay does. oldCursors adds too few for it to do that again.
const (
	compactCursors = `
CREATE TEMPORARY TABLE kept AS SELECT * FROM outbox_cursor WHERE id IN (SELECT id FROM outbox_position);
TRUNCATE outbox_cursor; INSERT INTO outbox_cursor SELECT * FROM kept`
	oldCursors = `
INSERT INTO outbox_cursor (bucket, epoch, prev, last_id, high_id, ahead, mark) SELECT i % 16, -1, '3:3:', 0, 0, 0, '' FROM generate_series(1, 2000) AS i`
)

const claimRows = `(consumer, claim_id, failed) SELECT 1, id, i % 2 = 0`

// rows are those of an incident, by table. They belong to the scene's own consumer (1), saga (2) and topic, and none has
// expired. A state that has a partial index is in at least a twentieth of them. Row i has a UUID id and a recent time t.
var rows = map[string]string{
	"inbox":         claimRows,
	"inbox_attempt": `(consumer, claim_id, class) SELECT 1, id, 'transient'`,
	"inbox_run":     `(consumer, claim_id) SELECT 1, id`,
	"inbox_version": `(consumer, entity, version) SELECT 1, id, 2`,
	"inbox_stale":   `(consumer, entity, applied, version, last_at) SELECT 1, id, 2, 1, t`,
	"inbox_deferred": `(consumer, id, claim_id, lane, source, due, letter, broker, topic, message_id, metadata, payload)
		SELECT 1, id, id, CASE WHEN i % 4 = 1 THEN md5('long')::uuid ELSE id END, (SELECT source FROM inbox_retrier WHERE consumer = 1),
		       CASE WHEN i = 1 OR i % 4 > 1 THEN t + '1 day' END, CASE WHEN i % 4 = 0 THEN id END, '', 'orders', i, '{}', ''`,
	"dead_letter": `(consumer, id, claim_id, last_at, attempts, class, reason, topic, message_id, metadata, payload)
		SELECT 1, id, id, t, 1, 'permanent', '', 'orders', i, '{}', ''`,
	"claim_audit": `(consumer, at, claim_id, letter, verb, who, why) SELECT 1, t, id, id, 'drop', 'ann', 'test'`,

	"idempotency_store": `(consumer, claim_id, scope, idempotency_key, status, failure_class, locked_until, completed_at, expires_at)
		SELECT 1, id, 'shop', i, CASE i % 20 WHEN 0 THEN 'PROCESSING' WHEN 1 THEN 'FAILED' ELSE 'COMPLETED' END,
		       CASE i % 20 WHEN 1 THEN 'indeterminate' END, CASE i % 20 WHEN 0 THEN t + '1 day' END, CASE WHEN i % 20 > 0 THEN t END, t + '1 day'`,
	"idempotency_scope": `(consumer, scope, minute, keys) SELECT 1, id, t, 1`,
	"idempotency_audit": `(at, claim_id, verb, who, why) SELECT t, id, 'complete', 'ann', 'test'`,
	"provider_key": `(claim_id, first_at, generation, pending, provider, step, operation, provider_key, known, parameters)
		SELECT id, t, 1, 0, 'bank', 'pay', 'charge', i, 'completed', ''`,

	"saga": `(consumer, id, created_at, changed_at, parked_at, status, definition, generation, attempts, undoing, step, command, done, scope, saga_key, data)
		SELECT 2, id, t, t, CASE i % 20 WHEN 0 THEN t END, CASE i % 20 WHEN 0 THEN 'STUCK' ELSE 'RUNNING' END, 1, 1, 0, false, 'pay', '', '[]', 'shop', i, '{}'`,
	"saga_timer": `(consumer, saga_id, due_at, generation, definition) SELECT 2, id, t, 1, 1`,
	"saga_log": `(saga_id, version, at, attempts, undoing, event, step, status, reason, who, why)
		SELECT id, 2, t, 0, false, 'done', 'pay', 'RUNNING', '', CASE i % 20 WHEN 0 THEN 'ann' ELSE '' END, ''`,

	"outbox_slot_0":  `(xid, id, slot, bucket, message_id, topic, headers, payload) SELECT '3', -i, 0, i % 16, i, 'events', '{}', ''`,
	"outbox_tick":    `(xid, last_id) SELECT (1e12 + i)::text::xid8, 0`,
	"outbox_delayed": `(due_at, bucket, message_id, topic, ordering_key, headers, payload) SELECT t + '1 day', i % 16, id, 'events', id, '{}', ''`,
	"outbox_audit":   `(at, verb, who, why) SELECT t, 'drop', 'ann', 'test'`,
	// Most are dead, each with its own key. The others wait behind the first.
	"outbox_parked": `(id, at, next_at, dead_at, attempts, bucket, ordering_key, message_id, topic, last_error, headers, payload)
		SELECT 1e9 + i, t, t, CASE WHEN i = 1 OR i % 16 <> 1 THEN t END, 1, CASE i % 16 WHEN 1 THEN 0 ELSE i % 16 END,
		       CASE i % 16 WHEN 1 THEN 'long' ELSE id::text END, i, 'events', '', '{}', ''`,
}

// numbered has its ids in order, which fills indexes several times as fast.
const numbered = `
FROM (SELECT i, rpad(lpad(to_hex(i * 40000::bigint), 8, '0'), 32, '0')::uuid AS id, now() - i * interval '1 ms' AS t FROM generate_series(1, $1) AS i) AS one`

const listTables = `SELECT tablename::text FROM pg_tables WHERE schemaname = 'oncebox' AND tablename <> 'outbox'`

func tables(t *testing.T, owner *pgxpool.Pool) []string {
	return must(pgx.CollectRows(must(owner.Query(t.Context(), listTables)), pgx.RowTo[string]))
}

// dayTable is the table of the ring for a stable time.
func dayTable(at time.Time) string { return fmt.Sprint("inbox_day_", at.Unix()/86400%64) }

// fill gives each table its rows. Of a ring, it fills the tables that the scene uses.
func fill(t *testing.T, owner *pgxpool.Pool) {
	must(owner.Exec(t.Context(), oldCursors))
	for _, table := range tables(t, owner) {
		insert := rows[table]
		switch {
		case table == dayTable(young), table == dayTable(old):
			insert = claimRows
		case insert != "":
		case stayingSmall.MatchString(table), strings.HasPrefix(table, "inbox_day_"), strings.HasPrefix(table, "outbox_slot_"):
			continue
		}
		require.NotEmpty(t, insert, "add %s to rows, or to stayingSmall", table)
		must(owner.Exec(t.Context(), `INSERT INTO `+table+insert+numbered, many))
	}
}
