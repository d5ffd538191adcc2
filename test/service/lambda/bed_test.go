package lambda_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

const (
	patience = time.Minute
	// brief is the timeout of calls that use theirs up. It leaves them 2 s to answer.
	brief = 8 * time.Second

	standard, fifo = "", ".fifo"
	scheduled      = `{"Records": []}`
)

var (
	withOutbox = []string{onDynamoDB, onPostgres}
	stores     = []string{onDynamoDB, onPostgres, onRedis}
)

type invoke = func(context.Context, []byte) ([]byte, error)

// bed is a deployment with its queues. A message that the function does not give back stays hidden for an hour.
type bed struct {
	deployment
	t                *testing.T
	db               *pgtest.DB
	orders, invoices sqstest.Queue
}

func setup(t *testing.T, on, suffix string) *bed {
	b := &bed{t: t, orders: sqstest.NewQueue(t, suffix, map[string]string{"VisibilityTimeout": "3600"}), invoices: sqstest.NewQueue(t, standard, nil)}
	b.deployment = deployment{Store: on, Name: "test-" + rand.Text()[:10], Orders: b.orders.Name, Invoices: b.invoices.Name}
	switch on {
	case onPostgres:
		b.db = pgtest.Migrated(t)
		b.Name, b.DSN = b.db.Schema, b.db.DSN
	case onMongoDB:
		b.DSN = os.Getenv("ONCEBOX_MONGODB_URL")
		require.NotEmpty(t, b.DSN, "ONCEBOX_MONGODB_URL is not set; run `make test/all`, which starts the servers")
	}
	return b
}

func onEach(t *testing.T, stores []string, suffix string, test func(*testing.T, *bed)) {
	for _, on := range stores {
		t.Run(on, func(t *testing.T) {
			t.Parallel()
			test(t, setup(t, on, suffix))
		})
	}
}

// cold returns an instance in this process.
func (b *bed) cold(config oncebox.Config) *function {
	f := &function{deployment: b.deployment, config: config}
	f.config.Relay.ShutdownGrace, f.config.Relay.LeaseFor = patience, patience
	require.NoError(b.t, f.open())
	b.t.Cleanup(func() {
		if f.remove(); b.t.Failed() {
			b.t.Log(f.logged())
		}
	})
	return f
}

// warm returns one that has started.
func (b *bed) warm() *function {
	f := b.cold(oncebox.Config{})
	b.tend(f.invoke)
	return f
}

func (f *function) invoke(ctx context.Context, event []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return f.handler.Invoke(ctx, event)
}

// briefly fails if the call is not over before its deadline.
func (f *function) briefly(ctx context.Context, event []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, brief)
	defer cancel()
	answer, err := f.invoke(ctx, event)
	if err == nil {
		err = ctx.Err()
	}
	return answer, err
}

// process returns an instance that has started in a process of its own.
func (b *bed) process() *lambdatest.Instance {
	said, err := json.Marshal(b.deployment)
	require.NoError(b.t, err)
	one := &lambdatest.Instance{Program: os.Args[0], Env: append(os.Environ(), deploymentVariable+"="+string(said)), Timeout: patience, Log: b.t.Output()}
	b.t.Cleanup(one.Close)
	b.tend(one.Invoke)
	return one
}

func (b *bed) tend(call invoke) {
	b.t.Helper()
	_, err := call(b.t.Context(), []byte(scheduled))
	require.NoError(b.t, err)
}

// send sends orders. On a FIFO queue, an "@" and a group may follow an ID.
func (b *bed) send(ids ...string) {
	for _, id := range ids {
		id, group, _ := strings.Cut(id, "@")
		one := &sdk.SendMessageInput{QueueUrl: &b.orders.URL, MessageBody: new(fmt.Sprintf(`{"ID":%q}`, id))}
		if strings.HasSuffix(b.Orders, fifo) {
			one.MessageGroupId, one.MessageDeduplicationId = new("group"+group), new(rand.Text())
		}
		_, err := b.orders.Client.SendMessage(b.t.Context(), one)
		require.NoError(b.t, err)
	}
}

// until repeats a step until it reports a fact.
func (b *bed) until(fact string, step func() bool) {
	b.t.Helper()
	await.True(b.t, patience, 50*time.Millisecond, step, "waited in vain until %s", fact)
}

// try makes one call through the mapping, and returns the orders that its answer names.
func (b *bed) try(call invoke) (unfinished []string, err error) {
	b.t.Helper()
	var batch []events.SQSMessage
	var said events.SQSEventResponse
	b.until("a message came", func() bool {
		batch, err = lambdatest.Mapping{Queue: b.orders, ReportBatchItemFailures: !b.Unconfirmed}.Poll(b.t.Context(), func(ctx context.Context, event []byte) ([]byte, error) {
			answer, err := call(ctx, event)
			if err == nil {
				err = json.Unmarshal(answer, &said)
			}
			return answer, err
		})
		return len(batch) > 0 || err != nil
	})
	ids := make(map[string]string)
	for _, one := range batch {
		ids[one.MessageId] = b.idOf([]byte(one.Body))
	}
	for _, one := range said.BatchItemFailures {
		unfinished = append(unfinished, ids[one.ItemIdentifier])
	}
	return unfinished, err
}

func (b *bed) call(call invoke) (unfinished []string) {
	b.t.Helper()
	unfinished, err := b.try(call)
	require.NoError(b.t, err)
	return unfinished
}

func (b *bed) idOf(body []byte) string {
	var o Order
	require.NoError(b.t, json.Unmarshal(body, &o))
	return o.ID
}

func (b *bed) lengthOf(q sqstest.Queue) int {
	length, err := q.Len(b.t.Context())
	require.NoError(b.t, err)
	return length
}

// hasPublished checks the events since its last call.
func (b *bed) hasPublished(ids ...string) {
	b.t.Helper()
	if b.Store != onRedis {
		published, err := lambdatest.Drain(b.t.Context(), b.invoices)
		require.NoError(b.t, err)
		require.ElementsMatch(b.t, ids, published)
	}
}

// onlyLetter returns the dead letter of an order, and fails if there are others.
func (b *bed) onlyLetter(f *function, id string) store.StoredLetter {
	b.t.Helper()
	all, err := f.store.ListLetters(b.t.Context(), store.LetterQuery{}, 10)
	require.NoError(b.t, err)
	require.Len(b.t, all, 1)
	letter, err := f.store.FindLetter(b.t.Context(), all[0].ID)
	require.NoError(b.t, err)
	require.Equal(b.t, id, b.idOf(letter.Payload))
	return letter
}
