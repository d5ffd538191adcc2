package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// reading suits tests: what waits, waits shortly.
var reading = brokers.Reading{Concurrency: 4, Back: 2 * time.Second, NackDelay: 10 * time.Millisecond, Logger: watermill.NewSlogLogger(log)}

// queue is a bed with a topic of orders on a real broker.
type queue struct {
	*bed
	broker brokers.Broker
	topic  string
	tables string // the Postgres that is the broker, where one is
}

func openQueue(t *testing.T, name string, at brokers.Addresses) *queue {
	t.Helper()
	b := setup(t)
	broker, err := brokers.Open(t.Context(), name, at)
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	q := &queue{b, broker, brokers.Topic(name, b.db.Schema), at.Postgres}
	require.NoError(t, broker.Make(t.Context(), q.topic))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience)
		defer cancel()
		if err := broker.Remove(ctx, q.topic); err != nil {
			t.Logf("remove topic: %v", err)
		}
	})
	return q
}

// publish stores a message for each order; an empty id sets no order_id at all.
func (q *queue) publish(orders ...string) {
	q.t.Helper()
	messages := make([]brokers.Message, len(orders))
	for i, order := range orders {
		messages[i].Key = order
		messages[i].Headers = map[string]string{"session": session}
		number := i
		if order != "" {
			messages[i].Headers["order_id"], number = order, slices.Index(orders, order) // copies have the same content
		}
		messages[i].Payload = fmt.Appendf(nil, `{"number":%d,"card":%q}`, number, card)
	}
	require.NoError(q.t, q.broker.Publish(q.t.Context(), q.topic, messages...))
}

// numbered are the ids of count orders.
func numbered(count int) (orders []string) {
	for i := range count {
		orders = append(orders, fmt.Sprint("order-", i))
	}
	return orders
}

// route runs a router with one handler until stop is called, which waits for its end. Those in
// around see every delivery.
func (q *queue) route(box consumer.Protector, handle message.HandlerFunc, around ...message.HandlerMiddleware) (stop func()) {
	q.t.Helper()
	sub, err := q.broker.Subscriber(q.topic, reading)
	require.NoError(q.t, err)
	router, err := message.NewRouter(message.RouterConfig{CloseTimeout: patience}, watermill.NewSlogLogger(log))
	require.NoError(q.t, err)
	router.AddConsumerHandler("billing", q.topic, sub, func(msg *message.Message) error {
		_, err := handle(msg)
		return err
	}).AddMiddleware(append(around, box.Middleware)...)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(context.WithoutCancel(q.t.Context())) }()
	<-router.Running()
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			require.NoError(q.t, router.Close())
			require.NoError(q.t, <-ended)
			require.NoError(q.t, sub.Close()) // the router does not always
		}
	}
	q.t.Cleanup(stop)
	return stop
}

// settled waits until the consumer has done with every message.
func (q *queue) settled() {
	q.t.Helper()
	await.NoError(q.t, 2*patience, 20*time.Millisecond, func() error {
		done, total, err := q.broker.Progress(q.t.Context(), q.topic)
		if err != nil || done < total {
			return errors.Join(fmt.Errorf("%d of %d messages are settled", done, total), err)
		}
		return nil
	})
}

// workOff runs the handler until every message is settled.
func (q *queue) workOff(box consumer.Protector, handle message.HandlerFunc) {
	q.t.Helper()
	stop := q.route(box, handle)
	q.settled()
	stop()
}
