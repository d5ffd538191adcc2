//go:build !norabbitmq

package e2e_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/store/memory"
)

// amqpOrders is a queue with orders, each of which is to take effect once.
type amqpOrders struct {
	*bed
	queue *amqpQueue
	ids   []string

	mu   sync.Mutex // guards runs
	runs []string   // the orders that a handler got, as often as it did
}

func fillAMQP(t *testing.T, queue *amqpQueue, count int) *amqpOrders {
	t.Helper()
	filled := &amqpOrders{bed: setup(t), queue: queue}
	for i := range count {
		filled.ids = append(filled.ids, fmt.Sprintf("order-%03d", i))
		queue.send(amqp091.Publishing{MessageId: filled.ids[i]})
	}
	return filled
}

// bill runs a router until the test ends, whose handler writes the effect of each order, and then does what
// the test wants.
func (o *amqpOrders) bill(subscriber message.Subscriber, then func(msg *message.Message) error) {
	o.t.Helper()
	box := o.consumer(o.db.Pool, func(config *consumer.Config) { config.Key, config.MaxAttempts = amqp.MessageID(), 3 })
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(o.t, err)
	router.AddConsumerHandler("billing", o.queue.name, subscriber, func(msg *message.Message) error {
		o.mu.Lock()
		o.runs = append(o.runs, msg.UUID)
		o.mu.Unlock()
		if err := insert(msg.Context(), o.db.Schema, msg.UUID); err != nil {
			return err
		}
		return then(msg)
	}).AddMiddleware(box.Middleware)
	running(o.t, router)
}

// transactions is how many the effects took.
func (o *amqpOrders) transactions() int {
	return o.db.Counts(o.t, `SELECT 'all', count(DISTINCT xmin::text)::int FROM %s`, "effect")["all"]
}

func TestAMQP_OnePoisonMessageCostsItsNeighboursNothing(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		const poison = "order-037"
		orders := fillAMQP(t, queue, 300)
		config := queue.config()
		config.Batch = 100
		subscriber := queue.open(config)
		returned := make(chan string, 1000)
		orders.bill(subscriber, func(msg *message.Message) error {
			if msg.UUID == poison {
				return errors.New("poison")
			}
			if msg.Metadata.Get(amqp.MetadataRedelivered) == "true" {
				returned <- msg.UUID
			}
			return nil
		})
		require.Eventually(t, func() bool { return orders.claims() == 300 }, patience, 10*time.Millisecond)
		require.NoError(t, subscriber.Close())
		queue.settled()
		require.Empty(t, returned, "who was never nacked is never returned: that counts against the queue's delivery limit")
		orders.onceEach(slices.DeleteFunc(orders.ids, func(id string) bool { return id == poison })...)
		require.Equal(t, map[string]int{"exhausted": 1}, orders.letters())
		require.Equal(t, map[string]int{"transient": 3}, orders.attempts())
		require.Less(t, orders.transactions(), 60)
		runs := 0
		for _, id := range orders.runs {
			if id == poison {
				runs++
			}
		}
		require.LessOrEqual(t, runs, 4, "it undoes the work of others once, and comes back without them")
	})
}

// It stays below 32 acks and nacks (RabbitMQ's quorum_commands_soft_limit). After a larger burst, a quorum queue may
// lose the last acks at Close, and redelivers those messages.
func TestAMQP_CloseEndsABatchWithWhatIsDone(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		orders := fillAMQP(t, queue, 25)
		config := queue.config()
		config.Batch = 10
		subscriber := queue.open(config)
		started, release := make(chan struct{}), make(chan struct{})
		orders.bill(subscriber, func(msg *message.Message) error {
			if msg.UUID == "order-005" {
				close(started)
				<-release
			}
			return nil
		})
		<-started
		closed := make(chan error, 1)
		go func() { closed <- subscriber.Close() }()
		require.Eventually(t, func() bool { return queue.ready() > 0 }, patience, 10*time.Millisecond, "those that wait for their turn are put back")
		require.Empty(t, closed, "Close did not wait for the handler")
		close(release)
		require.NoError(t, <-closed)
		orders.onceEach(orders.ids[:6]...)
		require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Equal(t, 19, queue.ready()) }, patience, 10*time.Millisecond)

		again := queue.open(config)
		orders.bill(again, func(*message.Message) error { return nil })
		require.Eventually(t, func() bool { return orders.claims() == 25 }, patience, 10*time.Millisecond)
		require.NoError(t, again.Close())
		queue.settled()
		orders.onceEach(orders.ids...)
		require.Len(t, orders.runs, 25, "none was begun twice")
		require.Empty(t, orders.attempts())
	})
}

func TestAMQP_BatchWhoseConnectionIsCutTakesEffectOnce(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		orders := fillAMQP(t, queue, 90)
		way := new(cable)
		config := queue.config()
		config.Batch, config.Connection.Dial = 40, way.dial
		subscriber := queue.open(config)
		var once sync.Once
		orders.bill(subscriber, func(msg *message.Message) error {
			if msg.UUID == "order-020" {
				once.Do(way.cut)
			}
			return nil
		})
		require.Eventually(t, func() bool { return orders.claims() == 90 && queue.state().Messages == 0 }, patience, 10*time.Millisecond)
		require.NoError(t, subscriber.Close())
		queue.settled()
		orders.onceEach(orders.ids...)
		require.Empty(t, orders.attempts())
		require.Empty(t, orders.letters())
	})
}

func TestAMQP_WhatWaitsSharesATransaction(t *testing.T) {
	t.Parallel()
	const count = 500
	queue := makeAMQPQueue(t, nil)
	for i := range count {
		queue.send(amqp091.Publishing{MessageId: fmt.Sprint(i)})
	}
	st := memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: amqp.MessageID(), Logger: log})
	require.NoError(t, err)
	transactions := make(map[string]bool)
	done := make(chan struct{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	config := queue.config()
	config.Batch = 100
	handled := 0
	router.AddConsumerHandler("billing", queue.name, queue.open(config), func(msg *message.Message) error {
		committed, _ := st.Value("effects")
		transactions[committed] = true
		tx, err := memory.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		if handled++; handled == count {
			close(done)
		}
		return tx.Append("effects", msg.UUID+" ")
	}).AddMiddleware(billing.Middleware)
	running(t, router)
	<-done
	require.Less(t, len(transactions), count/2)
}
