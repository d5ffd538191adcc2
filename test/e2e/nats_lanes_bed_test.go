package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// natsAccounts is how many ordering keys the messages of a natsBook have.
const natsAccounts = 10

// natsInOrder is billing in order per account.
func natsInOrder(conn *natsgo.Conn) nats.Config {
	config := billing(conn)
	config.Concurrency, config.NackDelay = 4, time.Millisecond
	config.OrderingKey = nats.OrderBy(func(msg *message.Message) string { return msg.Metadata.Get("account") })
	return config
}

// pinnedBilling is a durable that is fit for order.
func pinnedBilling(ttl time.Duration) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{
		Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour, // no test waits for it
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{"readers"}, PinnedTTL: ttl,
	}
}

func (o ordersStream) makeDurable(t *testing.T, config jetstream.ConsumerConfig) {
	t.Helper()
	_, err := o.CreateOrUpdateConsumer(t.Context(), config)
	require.NoError(t, err)
}

// publishSteps stores messages named like "a1": an account, and a step.
func (o ordersStream) publishSteps(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := o.js.PublishMsg(t.Context(), &natsgo.Msg{
			Subject: "orders.new", Data: []byte(name), Header: natsgo.Header{"account": {name[:1]}, "order_id": {name}},
		})
		require.NoError(t, err)
	}
}

// nextStep returns the next message, which must have this name.
func nextStep(t *testing.T, messages <-chan *message.Message, name string) *message.Message {
	t.Helper()
	msg := next(t, messages)
	require.Equal(t, name, string(msg.Payload))
	return msg
}

// natsBook is a stream of numbered steps of accounts, and a table in which each is booked.
type natsBook struct {
	*bed
	orders ordersStream
	sent   int
}

func openNATSBook(t *testing.T, orders ordersStream) *natsBook {
	t.Helper()
	b := setup(t)
	_, err := b.db.Pool.Exec(t.Context(), `CREATE TABLE `+pgx.Identifier{b.db.Schema, "booking"}.Sanitize()+
		` (n bigserial, account text, step int, pid int)`)
	require.NoError(t, err)
	return &natsBook{bed: b, orders: orders}
}

// send stores the next steps. The first of them always fails in the process with the ID failsIn.
func (b *natsBook) send(count, failsIn int) {
	b.t.Helper()
	for range count {
		_, err := b.orders.js.PublishMsg(b.t.Context(), &natsgo.Msg{Subject: "orders.new", Header: natsgo.Header{
			"order_id": {strconv.Itoa(b.sent)}, "account": {strconv.Itoa(b.sent % natsAccounts)},
			"step": {strconv.Itoa(b.sent / natsAccounts)}, "fails_in": {strconv.Itoa(failsIn)},
			"Nats-Pin-Id": {"the producer's"},
		}})
		require.NoError(b.t, err)
		b.sent, failsIn = b.sent+1, 0
	}
}

// bookStep books a message in the transaction that ctx carries.
func bookStep(ctx context.Context, schema string, msg *message.Message) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO `+pgx.Identifier{schema, "booking"}.Sanitize()+` (account, step, pid) VALUES ($1, $2, $3)`,
		msg.Metadata.Get("account"), msg.Metadata.Get("step"), os.Getpid())
	return err
}

var errStepFails = errors.New("the step fails")

// failStep fails one delivery in ten, and those that are to fail in this process.
func failStep(msg *message.Message) error {
	if msg.Metadata.Get("fails_in") == strconv.Itoa(os.Getpid()) || rand.IntN(10) == 0 {
		return dedup.RetryAfter(errStepFails, 20*time.Millisecond)
	}
	return nil
}

// bookSteps is a transactional handler that sometimes fails.
func bookSteps(schema string) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		return nil, errors.Join(bookStep(msg.Context(), schema, msg), failStep(msg))
	}
}

// retriesSteps makes a consumer retry for longer than any test.
func retriesSteps(config *consumer.Config) {
	config.MaxAttempts, config.OuterCodePassesThrough = 1_000_000, true
}

// awaitBooked waits for so many rows.
func (b *natsBook) awaitBooked(count int) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		return b.db.Counts(b.t, `SELECT 'all', count(*)::int FROM %s`, "booking")["all"] >= count
	}, patience, 10*time.Millisecond)
}

// inOrder waits until all is acked, and checks that each step is booked once, after the one before it.
func (b *natsBook) inOrder() {
	b.t.Helper()
	b.orders.settled(b.t)
	wanted := make(map[string]int, b.sent)
	for i := range b.sent {
		wanted[fmt.Sprint(i%natsAccounts, "/", i/natsAccounts)] = i / natsAccounts
	}
	require.Equal(b.t, wanted, b.db.Counts(b.t,
		`SELECT account || '/' || step, (row_number() OVER (PARTITION BY account ORDER BY n) - 1)::int FROM %s`, "booking"))
	require.Equal(b.t, b.sent, b.db.Counts(b.t, `SELECT 'all', count(*)::int FROM %s`, "booking")["all"])
	require.Empty(b.t, b.letters())
}
