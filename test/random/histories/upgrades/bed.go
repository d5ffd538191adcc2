package upgrades

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig"
)

// tables are in every database. Messages have the ID of a transaction that is long over, so that subscribers see them at once.
const tables = `
CREATE TABLE watermill_orders (
  "offset" bigserial, uuid text NOT NULL, created_at timestamptz NOT NULL DEFAULT oncebox.clock(),
  payload bytea, metadata json, transaction_id xid8 NOT NULL DEFAULT '1', PRIMARY KEY (transaction_id, "offset"));
CREATE TABLE watermill_offsets_orders (
  consumer_group varchar(255) PRIMARY KEY, offset_acked bigint, last_processed_transaction_id xid8 NOT NULL);
CREATE TABLE effect (consumer text, kind text, id text, cents bigint);
CREATE TABLE trouble (id text)`

// bed is where one story is played after another.
type bed struct {
	name      string
	databases [2]*database // at home, and abroad
	bank      bank
	provider  *httptest.Server
}

// database has the tables of the release.
type database struct {
	pool     *pgxpool.Pool
	address  string
	emptying string // statements
	advance  func(context.Context, time.Duration) error
	ahead    time.Duration // of the store's clock
}

// openBeds starts a Postgres of its own, since the beds need more connections than a server usually allows.
func openBeds(ctx context.Context, count int, release *worker) (beds []*bed, closeAll func(), err error) {
	postgres, err := embedpg.Start(ctx, embedpg.Config{Own: true, Settings: map[string]string{
		"max_connections": strconv.Itoa(30 + 8*shop.Connections*count), "shared_buffers": fmt.Sprint(32+12*count, "MB"), "jit": "off",
		"plan_cache_mode": "force_generic_plan", // planning would take a third of the time
	}})
	if err != nil {
		return nil, nil, err
	}
	var opened []func()
	closeAll = func() {
		for _, one := range opened {
			one()
		}
		postgres.Stop()
	}
	server, err := createTemplate(ctx, postgres.DSN, release)
	for err == nil && len(beds) < count {
		b := &bed{name: fmt.Sprint("bed", len(beds))}
		b.provider = httptest.NewServer(&b.bank)
		opened = append(opened, b.provider.Close)
		for i := 0; i < len(b.databases) && err == nil; i++ {
			if b.databases[i], err = openDatabase(ctx, server, len(opened)); err == nil {
				opened = append(opened, b.databases[i].pool.Close)
			}
		}
		beds = append(beds, b)
	}
	if err != nil {
		closeAll()
	}
	return beds, closeAll, err
}

func createTemplate(ctx context.Context, dsn string, release *worker) (*rig.Server, error) {
	server, err := rig.NewServer(dsn, "upgrades")
	if err != nil {
		return nil, err
	}
	if err := server.CreateTemplate(ctx, `DROP SCHEMA oncebox CASCADE`); err != nil {
		return nil, err
	}
	config := server.Config.Copy()
	config.ConnConfig.Database = server.Name
	if err := cmp.Or(release.do("Migrate", addressOf(config)), release.do("Disconnect", addressOf(config))); err != nil {
		return nil, err
	}
	return server, rig.ExecOnce(ctx, config, tables)
}

func addressOf(config *pgxpool.Config) string {
	address, _ := url.Parse(config.ConnString()) // pgx has parsed it
	address.Path = config.ConnConfig.Database
	return address.String()
}

// writeEmptying also takes back later migrations, as long as those only add tables and indexes. It leaves out the tables that
// migrations fill, and those that no history leaves anything in.
const writeEmptying = `
SELECT format($$
  DO $do$ DECLARE added record; BEGIN
    FOR added IN SELECT relname, relkind FROM pg_class WHERE oid > %s AND relnamespace = 'oncebox'::regnamespace AND relkind IN ('r', 'i') ORDER BY relkind DESC LOOP
      EXECUTE format('DROP %%s IF EXISTS oncebox.%%I', CASE added.relkind WHEN 'r' THEN 'TABLE' ELSE 'INDEX' END, added.relname);
    END LOOP;
  END $do$;
  %s
  UPDATE oncebox.schema_version SET version = %s;
  UPDATE oncebox.sweep SET done_at = NULL, position = 0;
  SELECT setval(pg_get_serial_sequence('oncebox.consumer', 'id'), 1)$$,
  (SELECT max(oid) FROM pg_class), string_agg(format('DELETE FROM %I.%I;', schemaname, tablename), ''), (SELECT version FROM oncebox.schema_version))
FROM pg_tables
WHERE schemaname IN ('public', 'oncebox') AND tablename !~ '^(outbox|inbox_day_|sweep|schema_)'`

func openDatabase(ctx context.Context, server *rig.Server, number int) (*database, error) {
	config, err := server.Copy(ctx, number)
	if err != nil {
		return nil, err
	}
	config.MaxConns = 1
	d := &database{address: addressOf(config)}
	if d.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, err
	}
	d.advance = (&pgtest.DB{Pool: d.pool, Schema: "oncebox"}).Clock()
	if err = d.pool.QueryRow(ctx, writeEmptying).Scan(&d.emptying); err != nil {
		d.pool.Close()
	}
	return d, err
}

func (d *database) exec(ctx context.Context, statement string, args ...any) error {
	_, err := d.pool.Exec(ctx, statement, args...)
	return err
}

func (d *database) empty(ctx context.Context) error {
	if err := d.pass(ctx, -d.ahead); err != nil {
		return err
	}
	return d.exec(ctx, d.emptying)
}

func (d *database) pass(ctx context.Context, length time.Duration) error {
	d.ahead += length
	return d.advance(ctx, length)
}

const publishMessage = `INSERT INTO watermill_orders (uuid, payload, metadata) VALUES ($1, $2, $3::text::json)`

func (d *database) publish(ctx context.Context, m sent) error {
	metadata, err := json.Marshal(m.headers())
	if err != nil {
		return err
	}
	return d.exec(ctx, publishMessage, m.uuid, []byte(m.payload()), string(metadata))
}

// isAtRest means that $1 groups have acked the whole stream, and that nothing runs or is due for minutes.
const isAtRest = `
SELECT (
  SELECT max("offset") IS NULL OR $1 = (SELECT count(*) FROM watermill_offsets_orders WHERE offset_acked >= max(stream."offset"))
  FROM watermill_orders AS stream
) AND NOT EXISTS (SELECT FROM oncebox.inbox_deferred WHERE lease IS NOT NULL OR due < oncebox.clock() + interval '5 minutes')
AND NOT EXISTS (SELECT FROM oncebox.saga_timer WHERE due_at < oncebox.clock() + interval '5 minutes')`

func (d *database) isAtRest(ctx context.Context, groups int) (is bool, err error) {
	err = d.pool.QueryRow(ctx, isAtRest, groups).Scan(&is)
	return is, err
}

const readEffects = `SELECT $1::int, consumer, kind, id, cents::text FROM effect`

// waits begins the Why of a leftover that no operator is told of.
const waits = "it waits for a retry"

// readLeftovers has the letters, the rows that wait, and the sagas that have not completed.
const readLeftovers = `
SELECT $1::int, name, message_id, why
FROM (
  SELECT consumer, message_id, reason AS why FROM oncebox.dead_letter
  UNION ALL
  SELECT consumer, message_id, coalesce(
    (SELECT reason FROM oncebox.inbox_deferred AS first JOIN oncebox.dead_letter ON dead_letter.id = first.letter WHERE first.lane = deferred.lane LIMIT 1),
    concat_ws(': ', '` + waits + `', (SELECT last_error FROM oncebox.idempotency_store WHERE claim_id = deferred.claim_id)))
  FROM oncebox.inbox_deferred AS deferred WHERE letter IS NULL
  UNION ALL
  SELECT consumer, saga_key || '/saga', CASE WHEN status IN ('RUNNING', 'COMPENSATING') THEN '` + waits + `' ELSE status END || ': ' || last_error
  FROM oncebox.saga WHERE status <> 'COMPLETED'
) AS leftover JOIN oncebox.consumer ON id = consumer
ORDER BY name, message_id`

func collect[T any](ctx context.Context, d *database, query string, args ...any) ([]T, error) {
	rows, _ := d.pool.Query(ctx, query, args...) // rows has the error
	defer rows.Close()
	return pgx.CollectRows(rows, pgx.RowToStructByPos[T])
}
