//go:build failpoint

package crash_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const (
	batchSize       = 20
	accounts        = 4
	ordersOfAccount = 100 // far more than a killed worker holds, since those may come back one by one
	poisonOrder     = 37  // of each account; it fails for good
)

// dieInBatches are the points at which a worker is killed: by then it is handling batches, since only
// its first messages come one by one.
var dieInBatches = map[string]string{
	failpoint.Claimed:      failpoint.Claimed + ":8",
	failpoint.Written:      failpoint.Written + ":50",
	failpoint.BeforeCommit: failpoint.BeforeCommit + ":8",
	failpoint.Committed:    failpoint.Committed + ":8",
	failpoint.Failed:       failpoint.Failed + ":2",
}

func TestCrash_BatchesTakeEffectOnceAndInTheOrderOfTheirBroker(t *testing.T) {
	t.Parallel()
	for broker, inOrder := range map[string]bool{brokers.Kafka: true, brokers.NATS: false, brokers.RabbitMQ: false, brokers.SQL: true} {
		if !slices.Contains(brokers.Built(), broker) {
			continue
		}
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			killInBatches(t, func(t *testing.T) *bed { return setup(t, broker) }, inOrder)
		})
	}
	for broker, point := range map[string]string{brokers.SQS: failpoint.BeforeCommit, brokers.SQSFIFO: failpoint.Committed} {
		if slices.Contains(brokers.Built(), broker) {
			t.Run(broker, func(t *testing.T) {
				t.Parallel()
				killInBatch(t, setup(t, broker), dieInBatches[point], broker == brokers.SQSFIFO)
			})
		}
	}
	t.Run("sql queue", func(t *testing.T) {
		t.Parallel()
		killInBatches(t, setupQueue, false)
	})
}

// queue is a table of Postgres whose messages are acked one by one.
type queue struct {
	brokers.Broker
	pool *pgxpool.Pool
}

func setupQueue(t *testing.T) *bed {
	t.Helper()
	on := onPostgres(t)
	bed := setupOn(t, on, brokers.SQL)
	require.NoError(t, bed.broker.Remove(t.Context(), bed.job.Topic))
	bed.broker, bed.job.Queue = queue{bed.broker, on.db.Pool}, true
	return bed
}

func queueOf(topic string) string { return pgx.Identifier{"public", "watermill_" + topic}.Sanitize() }

func (q queue) Publish(_ context.Context, topic string, messages ...brokers.Message) error {
	publisher, err := sql.NewPublisher(sql.BeginnerFromPgx(q.pool), sql.PublisherConfig{
		SchemaAdapter:        sql.PostgreSQLQueueSchema{GenerateMessagesTableName: queueOf, GeneratePayloadType: func(string) string { return "BYTEA" }},
		AutoInitializeSchema: true,
	}, nil)
	if err != nil {
		return err
	}
	all := make([]*message.Message, len(messages))
	for i, one := range messages {
		all[i] = message.NewMessage(watermill.NewUUID(), one.Payload)
		all[i].Metadata = one.Headers
	}
	return publisher.Publish(topic, all...)
}

func (q queue) Subscriber(_ string, r brokers.Reading) (message.Subscriber, error) {
	return sqlqueue.NewSubscriber(sqlqueue.Config{Pool: q.pool, Schema: "public", Batch: r.Batch, Concurrency: r.Concurrency, Lease: r.Back, NackDelay: r.NackDelay})
}

func (q queue) Progress(ctx context.Context, topic string) (done, total int, err error) {
	err = q.pool.QueryRow(ctx, `SELECT count(*) FILTER (WHERE acked), count(*) FROM `+queueOf(topic)).Scan(&done, &total)
	return done, total, err
}

// killInBatches kills a worker whose messages share transactions at each point, and does the books after
// another has taken over. Where the broker has an order, the effects of an account must be in it.
func killInBatches(t *testing.T, setup func(*testing.T) *bed, inOrder bool) {
	t.Helper()
	for point, death := range dieInBatches {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			killInBatch(t, setup(t), death, inOrder)
		})
	}
}

func killInBatch(t *testing.T, bed *bed, death string, inOrder bool) {
	t.Helper()
	bed.job.Batch = batchSize
	require.NoError(t, bed.broker.Publish(t.Context(), bed.job.Topic, ordersOfAccounts()...))

	bed.killed(bed.start(death))
	bed.start("")
	bed.drained()

	effects := bed.effects()
	require.Len(t, effects, accounts*(ordersOfAccount-1), "lost")
	for order, count := range effects {
		require.Equal(t, 1, count, "doubled: %s", order)
	}
	require.Equal(t, map[string]int{"permanent": accounts}, bed.letters())
	require.Equal(t, map[string]int{"permanent": accounts}, bed.ledger.attempts(t), "neighbours have an attempt counted")
	require.Less(t, bed.ledger.transactions(t), len(effects)/2, "messages don't share transactions")
	if inOrder {
		requireOrder(t, bed.ledger.written(t))
	}
}

// ordersOfAccounts are the orders of several accounts, each account's in their order, and every third twice.
func ordersOfAccounts() (messages []brokers.Message) {
	for number := range ordersOfAccount {
		for account := range accounts {
			id := fmt.Sprintf("account-%d/%03d", account, number)
			one := brokers.Message{
				Key: fmt.Sprint("account-", account), Headers: map[string]string{"order_id": id, "_watermill_message_uuid": id}, Payload: []byte("{}"),
			}
			if number == poisonOrder {
				one.Payload = []byte(failsForGood)
			}
			messages = append(messages, one)
			if number%3 == 0 {
				messages = append(messages, one)
			}
		}
	}
	return messages
}

// requireOrder checks that the effects of each account were written in the order of its messages.
func requireOrder(t *testing.T, written []string) {
	t.Helper()
	last := make(map[string]string)
	for _, order := range written {
		account, _, _ := strings.Cut(order, "/")
		require.Less(t, last[account], order, "out of order")
		last[account] = order
	}
}
