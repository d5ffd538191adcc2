//go:build !nosql

package brokers

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

// pollEvery is short, to keep tests fast.
const pollEvery = 10 * time.Millisecond

func init() { openers[SQL] = openSQL }

type sqlBroker struct{ pool *pgxpool.Pool }

func openSQL(ctx context.Context, at Addresses) (Broker, error) {
	pool, err := pgxpool.New(ctx, at.Postgres)
	return &sqlBroker{pool}, err
}

func messagesOf(topic string) string { return `public."watermill_` + topic + `"` }
func offsetsOf(topic string) string  { return `public."watermill_offsets_` + topic + `"` }

// schema is that of tables that keep an order.
var schema = sql.DefaultPostgreSQLSchema{
	GenerateMessagesTableName: messagesOf, GeneratePayloadType: func(string) string { return "BYTEA" },
}

func (b *sqlBroker) Make(_ context.Context, topic string) error {
	maker, err := sql.NewSubscriber(sql.BeginnerFromPgx(b.pool), sql.SubscriberConfig{
		SchemaAdapter: schema, OffsetsAdapter: sql.DefaultPostgreSQLOffsetsAdapter{GenerateMessagesOffsetsTableName: offsetsOf},
	}, nil)
	if err != nil {
		return err
	}
	return maker.SubscribeInitialize(topic)
}

func (b *sqlBroker) Remove(ctx context.Context, topic string) error {
	_, err := b.pool.Exec(ctx, `DROP TABLE `+messagesOf(topic)+`, `+offsetsOf(topic))
	return err
}

func (b *sqlBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	for _, one := range messages {
		metadata, err := json.Marshal(one.Headers)
		if err != nil {
			return err
		}
		_, err = b.pool.Exec(ctx, `INSERT INTO `+messagesOf(topic)+` (uuid, payload, metadata, transaction_id) VALUES ($1, $2, $3, pg_current_xact_id())`,
			uuid.NewString(), one.Payload, metadata)
		if err != nil {
			return err
		}
	}
	return nil
}

// Subscriber reads in order, whatever the Concurrency, unless it has lanes: one member at a time has the group.
func (b *sqlBroker) Subscriber(_ string, r Reading) (message.Subscriber, error) {
	return sqlqueue.NewSubscriber(sqlqueue.Config{
		Pool: b.pool, Group: cmp.Or(r.Group, Group), Schema: "public", Batch: r.Batch, Lease: r.Back, PollInterval: pollEvery, NackDelay: r.NackDelay, Logger: r.Logger,
		Concurrency: r.Concurrency, OrderingKey: r.OrderingKey,
	})
}

func (b *sqlBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	err = b.pool.QueryRow(ctx, `
SELECT count(*), count(*) FILTER (WHERE (transaction_id, "offset") <= (last_processed_transaction_id, offset_acked))
FROM `+messagesOf(topic)+` LEFT JOIN `+offsetsOf(topic)+` ON consumer_group = $1`, Group).Scan(&total, &done)
	return done, total, err
}

func (b *sqlBroker) Rewind(ctx context.Context, topic string) error {
	_, err := b.pool.Exec(ctx, `UPDATE `+offsetsOf(topic)+` SET offset_acked = 0, last_processed_transaction_id = '0'`)
	return err
}

func (b *sqlBroker) Redeliver(ctx context.Context, topic string) error {
	_, err := b.pool.Exec(ctx, `DELETE FROM public.oncebox_reading WHERE messages = $1`, `"public"."watermill_`+topic+`"`)
	return err
}

func (b *sqlBroker) Sink(context.Context) (outbox.Sink, func(), error) {
	publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(b.pool), sql.PublisherConfig{SchemaAdapter: schema}, nil)
	if err != nil {
		return nil, nil, err
	}
	to, err := sink.New(publisher, sink.Config{})
	return to, func() {}, err
}

func (b *sqlBroker) Read(ctx context.Context, topic string) (payloads [][]byte, err error) {
	rows, err := b.pool.Query(ctx, `SELECT payload FROM `+messagesOf(topic)+` ORDER BY transaction_id, "offset"`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var payload []byte
		if err := rows.Scan(&payload); err != nil {
			return nil, err
		}
		payloads = append(payloads, payload)
	}
	return payloads, rows.Err()
}

func (b *sqlBroker) Close() { b.pool.Close() }
