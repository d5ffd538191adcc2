package servers

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/test/random/rig"
)

// database is a database of Postgres that keeps the bubble's time.
type database struct {
	cluster, config *pgxpool.Config
	pool            *pgxpool.Pool // meets no faults
	proxies         sync.WaitGroup

	mu     sync.Mutex // guards the rest
	direct *pgx.Conn  // has no proxy, so it must never wait for a lock
	micros int64      // the time that was set last
}

// beforeMigration replaces the clock, in this database only. The time is in a sequence, which no snapshot hides.
// The store subtracts the times of sessions from the clock, so those move with it.
const beforeMigration = `
SET LOCAL allow_system_table_mods = on;
CREATE SCHEMA bubble;
CREATE SEQUENCE bubble.micros;
ALTER FUNCTION clock_timestamp RENAME TO real_clock;
ALTER FUNCTION now RENAME TO real_now;
ALTER FUNCTION pg_stat_get_activity RENAME TO real_get_activity;
ALTER VIEW pg_stat_activity RENAME TO real_activity;
CREATE FUNCTION pg_catalog.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS $$
  SELECT timestamptz 'epoch' + pg_sequence_last_value('bubble.micros') * interval '1 microsecond'
$$;
CREATE FUNCTION pg_catalog.now() RETURNS timestamptz LANGUAGE sql AS 'SELECT clock_timestamp()';
CREATE VIEW pg_catalog.pg_stat_activity AS
  SELECT moved.*
  FROM real_activity, jsonb_populate_record(real_activity, jsonb_build_object(
    'xact_start', clock_timestamp() - (real_clock() - xact_start), 'query_start', clock_timestamp() - (real_clock() - query_start)
  )) AS moved;
CREATE FUNCTION pg_catalog.pg_stat_get_activity(int) RETURNS SETOF pg_stat_activity LANGUAGE sql AS $$
  SELECT * FROM pg_stat_activity WHERE pid = coalesce($1, pid)
$$`

// afterMigration leaves the bubble's now() to the defaults of columns. The store's statements use now() only to ask which
// sessions were active during a transaction.
const afterMigration = `
ALTER FUNCTION now RENAME TO bubble_now;
ALTER FUNCTION real_now RENAME TO now;
CREATE TABLE books (id bigserial PRIMARY KEY, line text NOT NULL)`

func newDatabase(cluster *pgxpool.Config) *database {
	ctx := context.Background()
	d := &database{cluster: cluster, config: cluster.Copy()}
	d.config.ConnConfig.Database = "world_" + strings.ToLower(rand.Text())
	check(rig.ExecOnce(ctx, cluster, "CREATE DATABASE "+d.config.ConnConfig.Database))
	d.direct = must(pgx.ConnectConfig(ctx, d.config.ConnConfig))
	must(d.direct.Exec(ctx, beforeMigration))
	d.setClock()
	check(migrations.Up(ctx, d.direct, migrations.Options{}))
	must(d.direct.Exec(ctx, afterMigration))
	d.pool = d.newPool(func(context.Context, string, string) (net.Conn, error) {
		return d.connect(func(run func()) bool { run(); return true }), nil
	})
	return d
}

func (d *database) newPool(dial pgconn.DialFunc) *pgxpool.Pool {
	config := d.config.Copy()
	config.ConnConfig.DialFunc = dial
	config.HealthCheckPeriod = 24 * time.Hour // or a Sleep of weeks would be spent on it
	return must(pgxpool.NewWithConfig(context.Background(), config))
}

// setClock sets the bubble's time. If that stands still, it adds a microsecond, so that a later call gets a later time.
func (d *database) setClock() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.micros = max(d.micros+1, time.Now().UnixMicro())
	must(d.direct.Exec(context.Background(), `SELECT setval('bubble.micros', $1)`, d.micros))
}

func (d *database) isBlocked(pid uint32) (blocked bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	check(d.direct.QueryRow(context.Background(), `SELECT pg_blocking_pids($1) <> '{}'`, pid).Scan(&blocked))
	return blocked
}

const (
	listTables = `SELECT schemaname || '.' || tablename FROM pg_tables WHERE schemaname IN ('public', 'oncebox')`
	dumpTable  = `
SELECT format('DELETE FROM ONLY %[1]s; INSERT INTO %[1]s OVERRIDING SYSTEM VALUE SELECT * FROM unnest(%%L::%[1]s[])', array_agg(one.*))
FROM ONLY %[1]s AS one
UNION ALL`
	dumpSequences = `
SELECT format('SELECT setval(%L, %s)', schemaname || '.' || sequencename, last_value)
FROM pg_sequences
WHERE schemaname <> 'bubble' AND last_value IS NOT NULL`
)

// dump returns the statements that make a new database a copy of this one. One query reads all, so it has one snapshot.
func (d *database) dump() string {
	ctx := context.Background()
	var query strings.Builder
	for _, table := range texts(d.pool.Query(ctx, listTables)) {
		fmt.Fprintf(&query, dumpTable, table)
	}
	const noTriggers = `SET LOCAL session_replication_role = replica;`
	return noTriggers + strings.Join(texts(d.pool.Query(ctx, query.String()+dumpSequences)), ";")
}

func (d *database) drop() {
	ctx := context.Background()
	d.pool.Close()
	d.proxies.Wait()
	check(d.direct.Close(ctx))
	check(rig.ExecOnce(ctx, d.cluster, "DROP DATABASE "+d.config.ConnConfig.Database+" WITH (FORCE)"))
}

func texts(rows pgx.Rows, err error) []string {
	check(err)
	return must(pgx.CollectRows(rows, pgx.RowTo[string]))
}
