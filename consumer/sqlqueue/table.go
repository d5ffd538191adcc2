package sqlqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// readingTable records each reader's messages in flight. It is in the schema of the messages.
const readingTable = "oncebox_reading"

var (
	errMissing = errors.New("table is missing")
	errForeign = errors.New("table is none of Watermill's: it has neither the column acked nor transaction_id")
)

func isMissing(err error) bool { return errors.Is(err, errMissing) }

// table is the table of a topic: a stream or a queue.
type table interface {
	// settle begins a trip, which stores the acks, in order, and delays the nacked messages.
	settle(acked []*row, nacked []nacked) *pgx.Batch
	// take leases up to most messages and passes them to each. It also renews the lease of those in held.
	take(trip *pgx.Batch, held []int64, most int, lease time.Duration, each func(*row))
	// tidy deletes the leases that have run out, unless the next reader of their messages has yet to see them.
	tidy(trip *pgx.Batch)
	// annotate fills in the flow.Note of a row's message. It may be called at any time.
	annotate(msg *message.Message, one *row)
	// stored is called after the trip has committed.
	stored()
	// inOrder reports whether a nacked message blocks all later ones.
	inOrder() bool
}

// nacked is a message whose redelivery is delayed.
type nacked struct {
	offset int64
	away   time.Duration
}

// names holds the quoted, schema-qualified names of a topic's tables.
type names struct{ messages, offsets, reading, payload string }

// in substitutes the names into a statement.
func (n names) in(sql string) string {
	return strings.NewReplacer("{messages}", n.messages, "{offsets}", n.offsets, "{reading}", n.reading, "{payload}", n.payload).Replace(sql)
}

// lock returns the key of the advisory lock under which messages are taken.
func (n names) lock() int64 { return streams.Number("oncebox reading " + n.messages) }

// findTable returns the schema, name and columns of the message table.
const findTable = `
SELECT space.nspname, class.relname,
  array_agg(attribute.attname::text) AS columns,
  bool_or(attribute.attname = 'payload' AND attribute.atttypid = 'bytea'::regtype) AS bytes
FROM pg_class AS class
JOIN pg_namespace AS space ON space.oid = class.relnamespace
JOIN pg_attribute AS attribute ON attribute.attrelid = class.oid AND attribute.attnum > 0 AND NOT attribute.attisdropped
WHERE class.oid = to_regclass($1::text)
GROUP BY 1, 2`

// find looks up the topic's table. If it does not exist, the error wraps errMissing.
func find(ctx context.Context, config Config, topic, reader string) (names, table, error) {
	messages, offsets := config.Tables(topic)
	asked := pgx.Identifier{messages}
	if config.Schema != "" {
		asked = pgx.Identifier{config.Schema, messages}
	}
	var schema, relation string
	var has []string
	var isBytes bool
	err := config.Pool.QueryRow(ctx, findTable, asked.Sanitize()).Scan(&schema, &relation, &has, &isBytes)
	if errors.Is(err, pgx.ErrNoRows) {
		return names{}, nil, fmt.Errorf("%s: %w", asked.Sanitize(), errMissing)
	}
	if err != nil {
		return names{}, nil, fmt.Errorf("find table: %w", err)
	}
	named := names{
		pgx.Identifier{schema, relation}.Sanitize(), pgx.Identifier{schema, offsets}.Sanitize(), pgx.Identifier{schema, readingTable}.Sanitize(),
		"payload::text",
	}
	if isBytes {
		named.payload = "payload"
	}
	isQueue := slices.Contains(has, "acked")
	switch {
	case isQueue && config.Group != "":
		return names{}, nil, fmt.Errorf("%s is a queue, which has no groups, but Group is %q", named.messages, config.Group)
	case isQueue && config.OrderingKey != nil:
		return names{}, nil, fmt.Errorf("OrderingKey: %s is a queue, whose readers overtake each other; only a stream keeps an order", named.messages)
	case isQueue && config.hasLanes():
		return names{}, nil, fmt.Errorf("Buffer: %s is a queue, and only a stream has lanes", named.messages)
	case isQueue:
	case !slices.Contains(has, "transaction_id"):
		return names{}, nil, fmt.Errorf("%s: %w", named.messages, errForeign)
	case config.Group == "":
		return names{}, nil, fmt.Errorf("%s keeps an order: Group is required", named.messages)
	}
	if err := prepare(ctx, config.Pool, named.reading, makeReading); err != nil {
		return names{}, nil, err
	}
	if len(messages) >= uncutBytes {
		if err := own(ctx, config.Pool, named, messages, "", topic); err != nil {
			return names{}, nil, err
		}
	}
	if isQueue {
		return named, newQueue(named, reader, config.DeleteAcked), nil
	}
	if _, usual := watermillTables(topic); offsets != usual || len(offsets) >= uncutBytes {
		if err := own(ctx, config.Pool, named, offsets, config.Group, relation); err != nil {
			return names{}, nil, err
		}
	}
	found, err := enter(ctx, config, named, reader)
	if err == nil {
		err = endRetirement(ctx, config, named, topic, offsets)
	}
	return named, found, err
}

// enter gives the group a position in a stream, unless it has one.
func enter(ctx context.Context, config Config, named names, reader string) (table, error) {
	if err := streams.Locked(ctx, config.Pool, named.messages); err != nil {
		return nil, err
	}
	if err := prepare(ctx, config.Pool, named.offsets, makeOffsets); err != nil {
		return nil, err
	}
	at := feedback.SubscriptionOf(ctx).Position
	_, err := config.Pool.Exec(ctx, named.in(enterGroup), pgx.QueryExecModeExec, config.Group, cmp.Or(at.Within, "0"), at.Offsets[0], at.Progress)
	if err != nil {
		return nil, fmt.Errorf("enter group: %w", err)
	}
	found, trip := newStream(named, config, reader), streams.NewTrip(settings)
	trip.Queue(found.check, config.Group).QueryRow(found.refuseRestored)
	return found, streams.Commit(ctx, config.Pool, trip)
}

// enterGroup gives a new group the position ($2, $3) and the progress $4. If the row after which it is to begin is gone, so are the earlier
// ones. It is not prepared, so that its plan fits the table.
const enterGroup = `
WITH moved AS (
  INSERT INTO {offsets} AS place (consumer_group, last_processed_transaction_id, offset_acked)
  SELECT $1::text, coalesce(transaction_id, '0'), coalesce("offset", 0)
  FROM (SELECT) AS always LEFT JOIN {messages} ON transaction_id = $2::text::xid8 AND "offset" = $3::bigint
  ON CONFLICT DO NOTHING
  RETURNING ` + movedTo + `, (
    SELECT given FROM (SELECT $4::bigint[] AS given) AS start, {messages}
    WHERE transaction_id = given[cardinality(given) - 1]::text::xid8 AND "offset" = given[cardinality(given)]
  ) AS progress
)` + noteGaps

// makeReading defines the table of leases. It has a row per reader and per delayed message, those of noteOwner,
// and those of groups that are retired, or ahead of their position.
const makeReading = ` (
  messages       text        NOT NULL, -- their table
  consumer_group text        NOT NULL, -- empty for queues
  reader         uuid        NOT NULL,
  until          timestamptz NOT NULL, -- then others may have them
  taken          bigint[]    NOT NULL, -- their offsets; for a group, which has one reader at a time, its position while any are in flight
  PRIMARY KEY (messages, consumer_group, reader)
)`

// makeOffsets defines the table of group positions, as watermill-sql does.
const makeOffsets = ` (
  consumer_group VARCHAR(255) NOT NULL,
  offset_acked BIGINT,
  last_processed_transaction_id xid8 NOT NULL,
  PRIMARY KEY (consumer_group)
)`

// prepare creates a table if it is missing. If it exists, no CREATE privilege is needed.
func prepare(ctx context.Context, pool *pgxpool.Pool, name, columns string) error {
	there := false
	err := pool.QueryRow(ctx, `SELECT to_regclass($1::text) IS NOT NULL`, name).Scan(&there)
	if err != nil || there {
		return err
	}
	// Concurrent CREATE TABLE statements conflict, even with IF NOT EXISTS.
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1)`, names{messages: name}.lock()); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `CREATE TABLE IF NOT EXISTS `+name+columns)
		return err
	})
	if err != nil {
		return fmt.Errorf("make a table, which you can also do yourself, by CREATE TABLE %s%s: %w", name, columns, err)
	}
	return nil
}
