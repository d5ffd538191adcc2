package doctor

import (
	"context"

	"github.com/jackc/pgx/v5"
)

const serverSettings = `SELECT name, setting FROM pg_settings WHERE name = ANY ($1)`

// openTransactions truncates application_name, which clients can set to anything.
const openTransactions = `
SELECT pid, left(application_name, 32), xact_start, state LIKE 'idle in transaction%', state_change
FROM pg_stat_activity
WHERE datname = current_database() AND backend_type = 'client backend' AND xact_start IS NOT NULL AND pid <> pg_backend_pid()
ORDER BY xact_start
LIMIT 10`

const preparedTransactions = `
SELECT transaction::text, prepared
FROM pg_prepared_xacts
WHERE database = current_database()
ORDER BY prepared
LIMIT 10`

const unreadSlots = `
SELECT slot_name, pg_wal_lsn_diff(
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn
)::bigint
FROM pg_replication_slots
WHERE NOT active AND restart_lsn IS NOT NULL
ORDER BY slot_name`

// unvacuumedTables omits the outbox's tables, which are insert-only and are truncated.
const unvacuumedTables = `
SELECT class.relname
FROM pg_class AS class
JOIN pg_namespace AS schema ON schema.oid = class.relnamespace
CROSS JOIN pg_options_to_table(class.reloptions) AS option
WHERE schema.nspname = $1 AND class.relkind = 'r' AND class.relname !~ '^outbox_slot_'
  AND option.option_name = 'autovacuum_enabled' AND NOT option.option_value::boolean
ORDER BY class.relname`

// unkeyedTables finds tables without a unique index that includes an expression, or a column whose values the database
// does not generate. It omits schemas that contain a store.
const unkeyedTables = `
SELECT tables.schemaname || '.' || tables.relname
FROM pg_stat_user_tables AS tables
JOIN pg_class AS class ON class.oid = tables.relid AND NOT class.relispartition
WHERE tables.schemaname <> $1 AND tables.n_tup_ins > 0
AND NOT EXISTS (SELECT FROM pg_tables AS store WHERE store.schemaname = tables.schemaname AND store.tablename = 'idempotency_store')
AND NOT EXISTS (
  SELECT
  FROM pg_index AS unique_index
  CROSS JOIN unnest(unique_index.indkey::smallint[]) AS part (number)
  LEFT JOIN pg_attribute AS part_column ON part_column.attrelid = class.oid AND part_column.attnum = part.number
  LEFT JOIN pg_attrdef AS preset ON preset.adrelid = class.oid AND preset.adnum = part.number
  WHERE unique_index.indrelid = class.oid AND unique_index.indisunique
    AND (part.number = 0 OR part_column.attidentity = '' AND coalesce(pg_get_expr(preset.adbin, preset.adrelid), '') !~ '(nextval|uuid\w*)\(')
)
ORDER BY 1`

// numbersUsed reads the transaction ID age and lock usage. Fast-path locks do not use the shared lock table.
const numbersUsed = `
SELECT age(datfrozenxid), NOT pg_has_role('pg_read_all_stats', 'USAGE'),
  (SELECT count(*) FROM pg_locks WHERE NOT fastpath),
  current_setting('max_locks_per_transaction')::bigint * (current_setting('max_connections')::bigint + current_setting('max_prepared_transactions')::bigint)
FROM pg_database
WHERE datname = current_database()`

// asynchronousReplicas leaves out logical subscribers, which are connected to a database. Any role sees the rows, but not their states.
const asynchronousReplicas = `
SELECT count(*)
FROM pg_stat_replication AS sender
JOIN pg_stat_activity AS session USING (pid)
WHERE session.datid IS NULL AND sender.state IS DISTINCT FROM 'backup'
HAVING current_setting('synchronous_standby_names') = '' OR current_setting('synchronous_commit') = 'local'`

// examine collects the facts about the server of the store in schema.
func examine(ctx context.Context, conn *pgx.Conn, schema string) (serverFacts, error) {
	q := &questions{conn: conn}
	server := serverFacts{
		Settings:     make(map[string]string),
		Transactions: ask(ctx, q, pgx.RowToStructByPos[openTransaction], openTransactions),
		Prepared:     ask(ctx, q, pgx.RowToStructByPos[preparedTransaction], preparedTransactions),
		Slots:        ask(ctx, q, pgx.RowToStructByPos[replicationSlot], unreadSlots),
		Unvacuumed:   ask(ctx, q, pgx.RowTo[string], unvacuumedTables, schema),
		Unkeyed:      ask(ctx, q, pgx.RowTo[string], unkeyedTables, schema),
	}
	server.RestoredStreams = restoredStreams(ctx, q)
	for _, count := range ask(ctx, q, pgx.RowTo[int64], asynchronousReplicas) {
		server.asynchronous = count
	}
	type setting struct{ Name, Value string }
	for _, one := range ask(ctx, q, pgx.RowToStructByPos[setting], serverSettings, settings) {
		server.Settings[one.Name] = one.Value
	}
	type numbers struct {
		Age             int64
		Blind           bool
		Locks, MaxLocks int64
	}
	for _, one := range ask(ctx, q, pgx.RowToStructByPos[numbers], numbersUsed) {
		server.Age, server.Blind, server.Locks, server.MaxLocks = one.Age, one.Blind, one.Locks, one.MaxLocks
	}
	return server, q.err
}
