package main

import (
	"context"
	"encoding/json"
	"net/url"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/random/rig"
)

// tables are in every bed. Messages have the ID of a transaction that is long over, so that subscribers see them at once.
// The trigger keeps the reports of deployments apart, which all have the ID of this process.
const tables = `
CREATE TABLE watermill_events (
  "offset" bigserial, uuid text NOT NULL, created_at timestamptz NOT NULL DEFAULT oncebox.clock(),
  payload bytea, metadata json, transaction_id xid8 NOT NULL DEFAULT '1', PRIMARY KEY (transaction_id, "offset"));
CREATE TABLE watermill_risks (LIKE watermill_events);
CREATE TABLE watermill_offsets_events (
  consumer_group varchar(255) PRIMARY KEY, offset_acked bigint, last_processed_transaction_id xid8 NOT NULL);
CREATE TABLE effect (n bigserial, uuid text, deployment text, kind text, id text, account text, cents bigint);
CREATE FUNCTION own_process() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.process := gen_random_uuid(); RETURN NEW; END $$;
CREATE TRIGGER own_process BEFORE INSERT ON oncebox.report FOR EACH ROW EXECUTE FUNCTION own_process()`

// connections is the size of a bed's pool.
const connections = 4

// bed is a database in which one history runs after another.
type bed struct {
	pool     *pgxpool.Pool
	address  string
	emptying string // statements
	advance  func(context.Context, time.Duration) error
	ahead    time.Duration // of the store's clock
	overSQS  bool
}

// writeEmptying finds the tables, since they differ between releases. It leaves out those that migrations fill, and those
// that no history leaves anything in.
const writeEmptying = `
SELECT string_agg(format('DELETE FROM %I.%I;', schemaname, tablename), '') || $$SELECT setval(pg_get_serial_sequence('oncebox.consumer', 'id'), 1)$$
FROM pg_tables
WHERE schemaname IN ('public', 'oncebox') AND tablename !~ '^(outbox|inbox_day_|saga|sweep)|migration|^schema_'`

func openBed(ctx context.Context, server *rig.Server, number int) (*bed, error) {
	config, err := server.Copy(ctx, number)
	if err != nil {
		return nil, err
	}
	address, err := url.Parse(config.ConnString())
	if err != nil {
		return nil, err
	}
	address.Path, config.MaxConns = config.ConnConfig.Database, connections
	b := &bed{address: address.String()}
	if b.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, err
	}
	b.advance = (&pgtest.DB{Pool: b.pool, Schema: "oncebox"}).Clock()
	if err = b.pool.QueryRow(ctx, writeEmptying).Scan(&b.emptying); err != nil {
		b.pool.Close()
	}
	return b, err
}

func (b *bed) exec(ctx context.Context, statement string, args ...any) error {
	_, err := b.pool.Exec(ctx, statement, args...)
	return err
}

func (b *bed) empty(ctx context.Context) error {
	if err := b.pass(ctx, -b.ahead); err != nil {
		return err
	}
	return b.exec(ctx, b.emptying)
}

const day = 24 * time.Hour

func (b *bed) pass(ctx context.Context, length time.Duration) error {
	b.ahead += length
	return b.advance(ctx, length)
}

const publishMessage = `INSERT INTO watermill_events (uuid, payload, metadata) VALUES ($1, $2, $3::text::json)`

func (b *bed) publish(ctx context.Context, msg *message.Message) error {
	metadata, err := json.Marshal(msg.Metadata)
	if err != nil {
		return err
	}
	return b.exec(ctx, publishMessage, msg.UUID, []byte(msg.Payload), string(metadata))
}

const relayRedriven = `
WITH taken AS (DELETE FROM oncebox.outbox WHERE topic = $1 RETURNING id, message_id, ordering_key, headers, payload)
INSERT INTO watermill_events (uuid, payload, metadata)
SELECT message_id, payload, (headers || jsonb_strip_nulls(jsonb_build_object($2::text, ordering_key)))::json FROM taken ORDER BY id`

// relay publishes the letters that were redriven through the outbox.
func (b *bed) relay(ctx context.Context) error {
	return b.exec(ctx, relayRedriven, topic, outbox.MetadataKey)
}

// takeEvents empties the outbox, and returns the IDs of its messages.
func (b *bed) takeEvents(ctx context.Context) ([]string, error) {
	rows, _ := b.pool.Query(ctx, `DELETE FROM oncebox.outbox RETURNING message_id`) // rows has the error
	defer rows.Close()
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// holds reports whether a query says true.
func (b *bed) holds(ctx context.Context, query string, args ...any) (is bool, err error) {
	err = b.pool.QueryRow(ctx, query, args...).Scan(&is)
	return is, err
}

const (
	// isRead means that a group has acked the whole stream.
	isRead = `
SELECT NOT EXISTS (
  SELECT FROM watermill_events
  WHERE "offset" > coalesce((SELECT offset_acked FROM watermill_offsets_events WHERE consumer_group = $1), 0))`
	// isAtRest means that a dead letter holds every lane.
	isAtRest = `
SELECT NOT EXISTS (
  SELECT FROM (SELECT DISTINCT ON (lane) letter FROM oncebox.inbox_deferred ORDER BY lane, n) AS first
  WHERE NOT EXISTS (SELECT FROM oncebox.dead_letter WHERE id = first.letter)
) AND NOT EXISTS (SELECT FROM oncebox.inbox_deferred WHERE due IS NOT NULL)`
	// isTended means that a retrier has been seen since the clock was moved.
	isTended = `SELECT EXISTS (SELECT FROM oncebox.inbox_retrier JOIN oncebox.consumer ON id = consumer WHERE name = $1 AND at > oncebox.clock() - interval '1 hour')`
)

const readState = `
SELECT (SELECT json_agg(effect ORDER BY n) FROM effect), (
  SELECT json_object_agg(message_id, waiting)
  FROM (
    SELECT message_id, false AS letter, holder.reason, lane, holder.class
    FROM oncebox.inbox_deferred AS deferred
    LEFT JOIN LATERAL (
      SELECT class, reason FROM oncebox.inbox_deferred AS first JOIN oncebox.dead_letter ON dead_letter.id = first.letter
      WHERE first.lane = deferred.lane ORDER BY first.n LIMIT 1) AS holder ON true
    WHERE letter IS NULL
    UNION ALL
    SELECT message_id, true, reason, (SELECT lane FROM oncebox.inbox_deferred WHERE letter = dead_letter.id LIMIT 1), class
    FROM oncebox.dead_letter
  ) AS waiting)`

func (b *bed) state(ctx context.Context) (now state, err error) {
	err = b.pool.QueryRow(ctx, readState).Scan(&now.effects, &now.waiting)
	return now, err
}
