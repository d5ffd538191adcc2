// Package sqlqueue is for services that use Postgres as their broker, and so need no other server. A topic is the table
// watermill_<topic>, in the form of watermill-sql's streams, and a consumer is a group of its name. The relay publishes
// exactly once to the service's own database, and at least once to another. It wakes the readers of all processes, each of which listens on one connection beside its pool. Rows stay
// until the sweeper's time limit for Streams, if that is set.
package sqlqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
)

// Broker is the configuration of Postgres as a broker. The zero value works on tables that exist.
type Broker struct {
	// Pool connects to the database that holds the topics. Defaults to the service's pool; required on database/sql.
	Pool *pgxpool.Pool
	// Create creates the tables of missing topics. Their payload is of type bytea, so it may be JSON or protobuf.
	Create bool
	// Subscriber holds further settings. Its Schema and Tables apply to publishing too; Pool and Group are ignored.
	// PollInterval defaults to 700 ms here, since only the rows of other producers wait for it.
	Subscriber sqlqueue.Config
}

// pollInterval lets a row of another producer take effect within a second.
const pollInterval = 700 * time.Millisecond

// Connect checks a Pool that is not the service's; see [broker.Broker].
func (b Broker) Connect(ctx context.Context, service broker.Service) (broker.Connection, error) {
	config := b.Subscriber
	if config.Pool = cmp.Or(b.Pool, service.Pool); config.Pool == nil {
		return nil, reach.ErrNoPool
	}
	if config.Pool != service.Pool {
		if err := config.Pool.Ping(ctx); err != nil {
			return nil, fmt.Errorf("reach Postgres: %w", err)
		}
	}
	config.Logger = cmp.Or(config.Logger, watermill.NewSlogLogger(service.Logger))
	config.PollInterval = cmp.Or(config.PollInterval, pollInterval)
	c := &connection{config: config, isOwn: config.Pool == service.Pool, logger: service.Logger, waker: newWaker(ctx, config.Pool)}
	if b.Create {
		c.creator.Create = c.create
	}
	return c, nil
}

type connection struct {
	isOwn bool // its database is the service's
	topics.Readers
	config  sqlqueue.Config
	logger  *slog.Logger
	creator topics.Creator
	waker   *waker
	groups  sync.Map // see groupsOf
}

func (c *connection) Close() error {
	defer c.waker.stop()
	return c.Readers.Close()
}

// maxNameBytes is where Postgres cuts a name, so that two topics could get one table.
const maxNameBytes = 63

// tableOf returns the quoted name of a topic's table.
func (c *connection) tableOf(topic string) (string, error) {
	name := "watermill_" + topic
	if c.config.Tables != nil {
		name, _ = c.config.Tables(topic)
	}
	switch {
	case len(name) > maxNameBytes:
		return "", fmt.Errorf("the name of its table has %d bytes, more than %d: give it a shorter one with Subscriber.Tables", len(name), maxNameBytes)
	case c.config.Schema != "":
		return pgx.Identifier{c.config.Schema, name}.Sanitize(), nil
	}
	return pgx.Identifier{name}.Sanitize(), nil
}

// shape is what publishing has to know of a table.
type shape struct {
	table   string // quoted
	payload string // the type of that column
	stream  bool   // as opposed to a queue
}

const readShape = `
SELECT min(format_type(atttypid, NULL)) FILTER (WHERE attname = 'payload'), coalesce(bool_or(attname = 'transaction_id'), false)
FROM pg_attribute
WHERE attrelid = to_regclass($1::text) AND NOT attisdropped`

var errMissing = fmt.Errorf("it has no table: create one, or %w", reach.ErrNoTopic)

func (c *connection) shapeOf(ctx context.Context, topic string) (found shape, err error) {
	if found.table, err = c.tableOf(topic); err != nil {
		return found, err
	}
	var payload *string
	if err := c.config.Pool.QueryRow(ctx, readShape, found.table).Scan(&payload, &found.stream); err != nil {
		return found, fmt.Errorf("look up its table: %w", err)
	}
	if payload == nil {
		return found, errMissing
	}
	found.payload = *payload
	return found, nil
}

// streamColumns are those of watermill-sql's DefaultPostgreSQLSchema, with defaults, so that an INSERT needs only the
// payload.
const streamColumns = ` (
  "offset"       bigserial,
  uuid           text        NOT NULL DEFAULT gen_random_uuid(),
  created_at     timestamptz NOT NULL DEFAULT clock_timestamp(),
  payload        bytea,
  metadata       json        DEFAULT '{}',
  transaction_id xid8        NOT NULL DEFAULT pg_current_xact_id(),
  PRIMARY KEY (transaction_id, "offset")
)`

// takeTurns is needed because concurrent CREATE TABLE statements conflict, even with IF NOT EXISTS.
const takeTurns = `SELECT pg_advisory_xact_lock(hashtextextended('oncebox create topic', 0))`

func (c *connection) create(ctx context.Context, topic string) error {
	found, err := c.shapeOf(ctx, topic)
	if errors.Is(err, errMissing) {
		if err := c.createTable(ctx, found.table+streamColumns); err != nil {
			return fmt.Errorf("create its table: %w", err)
		}
		topics.LogCreated(ctx, c.logger, topic)
	} else if err != nil || !found.stream {
		return err
	}
	c.mark(ctx, found.table)
	c.stampAtInsert(ctx, found.table)
	return nil
}

const mayMark = `SELECT obj_description(oid, 'pg_class') IS NULL AND pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = to_regclass($1::text)`

// mark lets the sweeper see that a topic has no group. If it fails, such a topic keeps its rows, and the doctor says so.
func (c *connection) mark(ctx context.Context, table string) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var may bool
	if c.config.Tables == nil && c.config.Pool.QueryRow(ctx, mayMark, table).Scan(&may) == nil && may {
		_, _ = c.config.Pool.Exec(ctx, `COMMENT ON TABLE `+table+` IS `+streams.Mark)
	}
}

const stampsAtBegin = `
SELECT pg_get_expr(adbin, adrelid) = 'now()' AND pg_has_role(relowner, 'USAGE')
FROM pg_attrdef
JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
JOIN pg_class ON pg_class.oid = adrelid
WHERE adrelid = to_regclass($1::text) AND attname = 'created_at'`

// stampAtInsert gives the rows of a table from v0.7.0 the time of their INSERT, instead of that of their transaction's start, which StartAt
// would skip. The change waits only briefly for its lock, since writers would queue behind it. If that fails, the next start tries again.
func (c *connection) stampAtInsert(ctx context.Context, table string) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var isOutdated bool
	if c.config.Tables == nil && c.config.Pool.QueryRow(ctx, stampsAtBegin, table).Scan(&isOutdated) == nil && isOutdated {
		_, _ = c.config.Pool.Exec(ctx, `SELECT set_config('lock_timeout', '500ms', true); ALTER TABLE `+table+` ALTER created_at SET DEFAULT clock_timestamp()`, pgx.QueryExecModeSimpleProtocol)
	}
}

func (c *connection) createTable(ctx context.Context, definition string) error {
	return pgx.BeginFunc(ctx, c.config.Pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, takeTurns); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `CREATE TABLE IF NOT EXISTS `+definition)
		return err
	})
}

func (c *connection) Horizon(ctx context.Context, topic string) (time.Duration, error) {
	_, err := c.shapeOf(ctx, topic)
	if err != nil && (!errors.Is(err, errMissing) || c.creator.Create == nil) {
		return 0, err
	}
	return broker.Forever, nil
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	config := c.config
	config.Group, config.Batch = to.Group, cmp.Or(to.Batch, config.Batch)
	config.Concurrency = cmp.Or(to.Concurrency, config.Concurrency)
	if config.OrderingKey != nil {
		return nil, topics.ErrOwnKey
	}
	if to.Concurrency > 0 || config.Buffer > 0 { // without lanes, a stream keeps its whole order
		config.OrderingKey = to.OrderingKey
	}
	sub, err := sqlqueue.NewSubscriber(config)
	if err == nil {
		err = c.creator.Ensure(ctx, to.Topic)
	}
	if err != nil {
		return nil, err
	}
	return c.Readers.Subscribe(context.WithValue(ctx, streams.Published{}, c.waker.bellOf(to.Topic)), sub, to.Topic)
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) {
	return &sink{connection: c, turn: make(chan struct{}, writers)}, nil
}
