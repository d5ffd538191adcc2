package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/migrations"
)

const (
	// schema holds everything that a run makes in the database.
	schema = "oncebox_consume"
	// orderID is the header with the number of an order, which is its key.
	orderID = "order_id"
)

// payloadOf returns an order as 240 bytes of JSON, which make a row about 300 bytes long.
func payloadOf(id string) []byte {
	start := `{"order_id":"` + id + `","cents":42,"note":"`
	return []byte(start + strings.Repeat("x", 238-len(start)) + `"}`)
}

// bed is Kafka and Postgres, with what a run has made there.
type bed struct {
	run        string // begins the names of what is made in Kafka
	brokers    []string
	client     *kgo.Client
	admin      *kadm.Client
	partitions int
	topics     []string
	filled     map[int]string // those with messages, by their number
	groups     []string

	database *pgxpool.Config
	trips    *roundtrips.Counter
}

func openBed(ctx context.Context, partitions int, volatile bool) (*bed, error) {
	dsn, brokers := os.Getenv("ONCEBOX_POSTGRES_DSN"), os.Getenv("ONCEBOX_KAFKA_BROKERS")
	if dsn == "" || brokers == "" {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN or ONCEBOX_KAFKA_BROKERS is not set; run `make bench/consume`, which starts both")
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN can't be parsed") // the error would show it
	}
	config.MaxConns = int32(partitions + 2)
	config.MinConns = config.MaxConns
	config.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = "45s" // as docs/performance.md advises
	trips := new(roundtrips.Counter)
	config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc)
	b := &bed{
		run: fmt.Sprintf("%s_%d", schema, time.Now().UnixNano()), brokers: strings.Split(brokers, ","),
		partitions: partitions, filled: make(map[int]string), database: config, trips: trips,
	}
	if err := b.requireDurable(ctx, volatile); err != nil {
		return nil, err
	}
	// A topic that was just made may be unknown to its broker for a while.
	b.client, err = kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return nil, err
	}
	b.admin = kadm.NewClient(b.client)
	return b, nil
}

func (b *bed) requireDurable(ctx context.Context, volatile bool) error {
	pool, err := pgxpool.NewWithConfig(ctx, b.database.Copy())
	if err != nil {
		return err
	}
	defer pool.Close()
	var fsync, synchronous string
	if err := pool.QueryRow(ctx, `SELECT current_setting('fsync'), current_setting('synchronous_commit')`).Scan(&fsync, &synchronous); err != nil {
		return fmt.Errorf("read settings of Postgres: %w", err)
	}
	if (fsync != "on" || synchronous != "on") && !volatile {
		return fmt.Errorf("Postgres runs with fsync=%s synchronous_commit=%s; `make bench/consume` starts a durable one", fsync, synchronous)
	}
	return nil
}

// fill makes a topic with so many orders, unless there is one.
func (b *bed) fill(ctx context.Context, orders int) error {
	if b.filled[orders] != "" {
		return nil
	}
	topic, err := b.newTopic(ctx, fmt.Sprint(orders))
	if err != nil {
		return err
	}
	b.filled[orders] = topic
	records := make([]*kgo.Record, orders)
	for i := range records {
		records[i] = newOrder(topic, fmt.Sprint("order-", i))
	}
	if err := b.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("fill a topic: %w", err)
	}
	return nil
}

func (b *bed) newTopic(ctx context.Context, name string) (string, error) {
	topic := b.run + "_" + name
	if _, err := b.admin.CreateTopic(ctx, int32(b.partitions), 1, nil, topic); err != nil {
		return "", fmt.Errorf("make a topic: %w", err)
	}
	b.topics = append(b.topics, topic)
	return topic, nil
}

// newOrder is a message as Watermill's own publisher sends it.
func newOrder(topic, id string) *kgo.Record {
	return &kgo.Record{Topic: topic, Value: payloadOf(id), Headers: []kgo.RecordHeader{
		{Key: orderID, Value: []byte(id)}, {Key: "_watermill_message_uuid", Value: []byte(id)},
	}}
}

func (b *bed) newGroup() string {
	group := fmt.Sprintf("%s_group_%d", b.run, len(b.groups))
	b.groups = append(b.groups, group)
	return group
}

// newTables begins a turn: nothing is claimed, there are no invoices, and all connections are open.
func (b *bed) newTables(ctx context.Context) (*pgxpool.Pool, error) {
	pool, err := pgxpool.NewWithConfig(ctx, b.database.Copy())
	if err != nil {
		return nil, err
	}
	if err := b.prepare(ctx, pool); err != nil {
		pool.Close()
		return nil, fmt.Errorf("make tables: %w", err)
	}
	return pool, nil
}

func (b *bed) prepare(ctx context.Context, pool *pgxpool.Pool) error {
	all := make([]*pgxpool.Conn, 0, b.database.MaxConns)
	defer func() {
		for _, conn := range all {
			conn.Release()
		}
	}()
	for range b.database.MaxConns {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		all = append(all, conn)
	}
	conn := all[0].Conn()
	if _, err := conn.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`); err != nil {
		return err
	}
	if err := migrations.Up(ctx, conn, migrations.Options{Schema: schema}); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, `
CREATE TABLE `+schema+`.invoice (
	id        bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	order_id  text        NOT NULL,
	amount    bigint      NOT NULL,
	body      text        NOT NULL,
	issued_at timestamptz NOT NULL DEFAULT now()
)`)
	if err == nil {
		_, err = conn.Exec(ctx, `CHECKPOINT`) // it would come in the middle of the turn
	}
	return err
}

// close removes everything that the run has made.
func (b *bed) close(ctx context.Context) error {
	defer b.client.Close()
	_, topicsErr := b.admin.DeleteTopics(ctx, b.topics...)
	_, groupsErr := b.admin.DeleteGroups(ctx, b.groups...)
	pool, err := pgxpool.NewWithConfig(ctx, b.database)
	if err == nil {
		defer pool.Close()
		_, err = pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+schema+` CASCADE`)
	}
	return errors.Join(topicsErr, groupsErr, err)
}

// quiet is Watermill's logger for errors alone: what others say for each message would be measured, too.
var quiet watermill.LoggerAdapter = errorsOnly{slog: watermill.NewSlogLogger(slog.Default())}

type errorsOnly struct {
	watermill.NopLogger
	slog watermill.LoggerAdapter
}

func (l errorsOnly) Error(msg string, err error, fields watermill.LogFields) {
	l.slog.Error(msg, err, fields)
}

func (l errorsOnly) With(fields watermill.LogFields) watermill.LoggerAdapter {
	return errorsOnly{slog: l.slog.With(fields)}
}
