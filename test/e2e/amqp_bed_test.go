//go:build !norabbitmq

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
)

// amqpKinds are the kinds of queue that a consumer can read.
var amqpKinds = map[string]amqp091.Table{
	"classic": nil,
	"quorum":  {amqp091.QueueTypeArg: amqp091.QueueTypeQuorum},
}

// eachAMQPKind runs a test on a queue of each kind.
func eachAMQPKind(t *testing.T, test func(t *testing.T, queue *amqpQueue)) {
	t.Helper()
	for kind, arguments := range amqpKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, makeAMQPQueue(t, arguments))
		})
	}
}

// amqpQueue is a queue of a test's own, with a channel to fill it and to look at it.
type amqpQueue struct {
	t         *testing.T
	url, name string
	channel   *amqp091.Channel
	version   int // of the server: 403 is 4.3
}

func makeAMQPQueue(t *testing.T, arguments amqp091.Table) *amqpQueue {
	t.Helper()
	queue := nameAMQPQueue(t, rabbitURL())
	queue.make(arguments)
	return queue
}

// nameAMQPQueue names a queue that is not there yet.
func nameAMQPQueue(t *testing.T, url string) *amqpQueue {
	t.Helper()
	queue := &amqpQueue{t: t, url: url, name: "billing-" + uuid.NewString()}
	queue.connect()
	t.Cleanup(func() { _, _ = queue.channel.QueueDelete(queue.name, false, false, false) })
	return queue
}

// connect opens the channel, which publishes with confirms.
func (q *amqpQueue) connect() {
	q.t.Helper()
	conn, err := amqp091.Dial(q.url)
	require.NoError(q.t, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	q.t.Cleanup(func() { _ = conn.Close() })
	var major, minor int
	_, err = fmt.Sscanf(fmt.Sprint(conn.Properties["version"]), "%d.%d", &major, &minor)
	require.NoError(q.t, err)
	q.version = 100*major + minor
	q.channel, err = conn.Channel()
	require.NoError(q.t, err)
	require.NoError(q.t, q.channel.Confirm(false))
}

func (q *amqpQueue) make(arguments amqp091.Table) {
	q.t.Helper()
	_, err := q.channel.QueueDeclare(q.name, true, false, false, false, arguments)
	require.NoError(q.t, err)
}

func (q *amqpQueue) delete() {
	q.t.Helper()
	_, err := q.channel.QueueDelete(q.name, false, false, false)
	require.NoError(q.t, err)
}

func (q *amqpQueue) send(publishing amqp091.Publishing) {
	q.t.Helper()
	publishing.DeliveryMode = amqp091.Persistent
	require.Eventually(q.t, func() bool { // a quorum queue that was made just now may refuse
		confirmed, err := q.channel.PublishWithDeferredConfirm("", q.name, true, false, publishing)
		require.NoError(q.t, err)
		arrived, err := confirmed.WaitContext(q.t.Context())
		require.NoError(q.t, err)
		return arrived
	}, patience, 50*time.Millisecond)
}

// publish stores count messages whose payload is their number, from 1.
func (q *amqpQueue) publish(count int) {
	q.t.Helper()
	for i := range count {
		q.send(amqp091.Publishing{Body: fmt.Append(nil, i+1)})
	}
}

// ready is how many messages wait in the queue; those that a consumer has don't count.
func (q *amqpQueue) ready() int { return q.state().Messages }

func (q *amqpQueue) state() amqp091.Queue {
	q.t.Helper()
	state, err := q.channel.QueueDeclarePassive(q.name, true, false, false, false, nil)
	require.NoError(q.t, err)
	return state
}

func (q *amqpQueue) config() amqp.Config {
	return amqp.Config{URL: q.url, Queue: q.name, NackDelay: 20 * time.Millisecond}
}

func (q *amqpQueue) open(config amqp.Config) *amqp.Subscriber {
	q.t.Helper()
	subscriber, err := amqp.NewSubscriber(config)
	require.NoError(q.t, err)
	q.t.Cleanup(func() { _ = subscriber.Close() })
	return subscriber
}

// subscribe subscribes until the subscriber is closed.
func (q *amqpQueue) subscribe(subscriber message.Subscriber) <-chan *message.Message {
	q.t.Helper()
	messages, err := subscriber.Subscribe(context.Background(), q.name)
	require.NoError(q.t, err)
	return messages
}

// read opens a subscriber and subscribes.
func (q *amqpQueue) read(config amqp.Config) <-chan *message.Message {
	q.t.Helper()
	return q.subscribe(q.open(config))
}

// settled waits until no consumer is left, and the broker has no message any more.
func (q *amqpQueue) settled() {
	q.t.Helper()
	require.Eventually(q.t, func() bool { state := q.state(); return state.Consumers == 0 && state.Messages == 0 },
		patience, 5*time.Millisecond, "a quorum queue's numbers lag")
}

// faults is a logger that keeps the errors.
type faults chan error

func (f faults) Error(_ string, err error, _ watermill.LogFields) {
	select {
	case f <- err:
	default: // enough of them
	}
}

func (faults) Info(string, watermill.LogFields)                   {}
func (faults) Debug(string, watermill.LogFields)                  {}
func (faults) Trace(string, watermill.LogFields)                  {}
func (f faults) With(watermill.LogFields) watermill.LoggerAdapter { return f }

// await waits for an error that says words.
func (f faults) await(t *testing.T, words string) {
	t.Helper()
	var last error
	for deadline := time.After(patience); ; {
		select {
		case last = <-f:
			if strings.Contains(last.Error(), words) {
				return
			}
		case <-deadline:
			require.Fail(t, "it was not logged", "%s; last: %v", words, last)
		}
	}
}
