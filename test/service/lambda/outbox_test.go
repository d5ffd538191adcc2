package lambda_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func (b *bed) outbox(f *function) store.OutboxState {
	state, err := f.store.(store.Operator).State(b.t.Context())
	require.NoError(b.t, err)
	return state
}

func TestLambda_InstancesPublishWithinTheirCallsAndKeepNoBucket(t *testing.T) {
	t.Parallel()
	onEach(t, withOutbox, standard, func(t *testing.T, b *bed) {
		instances := []*function{b.warm(), b.warm(), b.warm()}
		for round := range 8 {
			var calls errgroup.Group
			var ids []string
			for i, f := range instances {
				ids = append(ids, fmt.Sprint(round, "-", i))
				event := eventOf(b.orders.ARN, ids[i])
				calls.Go(func() error { _, err := f.invoke(t.Context(), event); return err })
			}
			require.NoError(t, calls.Wait())
			b.hasPublished(ids...)
			require.Zero(t, b.outbox(instances[0]).Relays)
		}
	})
}

func eventOf(queue, id string) []byte {
	return fmt.Appendf(nil, `{"Records": [{"messageId": %q, "receiptHandle": "none", "eventSourceARN": %q, "body": "{\"ID\": \"%[1]s\"}"}]}`, id, queue)
}

func TestLambda_SendsNoRequestBetweenCalls(t *testing.T) {
	t.Parallel()
	atOnce(t, stores, standard, func(t *testing.T, b *bed) {
		f := b.cold(oncebox.Config{})
		b.send("a", "bad", "a", "later")
		b.call(f.invoke)
		toStore, toSQS := f.requests(), f.sqs.Counts()
		time.Sleep(6 * time.Second) // a store's timers after an append last 5 s
		require.NotContains(t, f.logged(), "no relay is alive")
		require.Equal(t, toStore, f.requests())
		require.Equal(t, toSQS, f.sqs.Counts())
	})
}

func TestLambda_AWarmCallTakesFewRequests(t *testing.T) {
	t.Parallel()
	b := setup(t, onDynamoDB, standard)
	f := b.warm()
	var costs [][2]int
	for i := range 4 { // some also renew what is due
		b.send(fmt.Sprint(i))
		before, cost := f.dynamo.Counts(), [2]int{0, -f.sqs.Total()}
		b.call(f.invoke)
		for operation, count := range f.dynamo.Counts() {
			cost[0] += count - before[operation]
		}
		cost[1] += f.sqs.Total()
		costs = append(costs, cost)
	}
	t.Log("requests to DynamoDB and SQS:", costs)
	require.True(t, slices.ContainsFunc(costs, func(cost [2]int) bool { return cost[0] <= 10 && cost[1] == 1 }))
}

func TestLambda_TheScheduledCallPublishesWhatIsDueOrParked(t *testing.T) {
	t.Parallel()
	atOnce(t, withOutbox, standard, func(t *testing.T, b *bed) {
		refused, f := b.warm(), b.warm()
		refused.sqs.FailEntries(func(sqstest.Request, sqstest.Entry) sqstest.Fault { return "AccessDenied" })
		for _, id := range []string{"later", "parked"} {
			b.send(id)
			require.Empty(t, b.call(refused.invoke))
			b.until(id+" was published", func() bool {
				b.tend(f.invoke)
				return b.lengthOf(b.invoices) > 0
			})
			b.hasPublished(id)
		}
	})
}

func TestLambda_TheScheduledCallSweepsAndSaysWhatNeedsAnOperator(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, func(t *testing.T, b *bed) {
		var swept atomic.Bool
		b.MaxAttempts = 1
		f := b.cold(oncebox.Config{Sweeper: consumer.SweeperConfig{OnEvent: func(_ context.Context, event consumer.SweepEvent) { swept.Store(event.Done) }}})
		b.send("bad")
		b.call(f.invoke)
		require.False(t, swept.Load())
		b.tend(f.invoke)
		require.True(t, swept.Load())
		require.Contains(t, f.logged(), "needs an operator")
	})
}

func TestLambda_TheScheduledCallTidiesTheOutboxOfPostgres(t *testing.T) {
	t.Parallel()
	b := setup(t, onPostgres, standard)
	rows := func(table string) (count int) {
		require.NoError(t, b.db.Pool.QueryRow(t.Context(), "SELECT count(*) FROM "+pgx.Identifier{b.Name, table}.Sanitize()).Scan(&count))
		return count
	}
	f := b.warm()
	b.send("a")
	b.call(f.invoke)
	b.tend(f.invoke)
	require.Equal(t, 1, rows("outbox"))
	require.NotZero(t, rows("outbox_tick"))
	require.NoError(t, b.db.Clock()(t.Context(), 25*time.Hour))
	b.until("the published message was gone", func() bool { b.tend(f.invoke); return rows("outbox") == 0 })
}
