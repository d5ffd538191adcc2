package amqp_test

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// bed is a sink, and what a test makes on a real server. A topic "exchange|key" goes to an exchange,
// any other to the queue of its name.
type bed struct {
	*amqp.Sink
	t       *testing.T
	channel *amqp091.Channel
	prefix  string
}

func setup(t *testing.T) *bed {
	t.Helper()
	url := os.Getenv("ONCEBOX_AMQP_URL")
	conn, err := amqp091.Dial(url)
	require.NoError(t, err, "ONCEBOX_AMQP_URL must name a RabbitMQ; run `make test/all`")
	t.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	require.NoError(t, err)
	to, err := amqp.New(amqp.Config{
		URL: url, PublishTimeout: 20 * time.Second,
		Connection: amqp091.Config{Recovery: &amqp091.Recovery{}}, // is not used
		Route: func(one store.Outgoing) (exchange, key string) {
			if exchange, key, found := strings.Cut(one.Topic, "|"); found {
				return exchange, key
			}
			return "", one.Topic
		},
	})
	require.NoError(t, err)
	t.Cleanup(to.Close)
	return &bed{to, t, channel, "sink-" + uuid.NewString() + "-"}
}

func (b *bed) queue(name string, arguments amqp091.Table) string {
	b.t.Helper()
	made, err := b.channel.QueueDeclare(b.prefix+name, true, false, false, false, arguments)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _, _ = b.channel.QueueDelete(made.Name, false, false, false) })
	return made.Name
}

// publish sends a message to each topic as one page, with keys of their own.
func (b *bed) publish(id string, topics ...string) []error {
	var page outbox.Page
	for i, topic := range topics {
		page.Messages = append(page.Messages, store.Outgoing{Number: int64(i), Message: store.Message{ID: id, Topic: topic, Key: fmt.Sprint(i), Payload: []byte("text")}})
	}
	return b.Publish(b.t.Context(), page)
}

// An event that goes to two topics may have one id in both.
func TestSink_AReturnedMessageNeverCountsAsPublished(t *testing.T) {
	t.Parallel()
	b := setup(t)
	queue := b.queue("there", nil)
	for i := range 500 {
		results := b.publish(fmt.Sprint("event-", i), queue, b.prefix+"nowhere")
		require.NoError(t, results[0])
		require.ErrorIs(t, results[1], outbox.ErrTopicOutage)
		require.ErrorContains(t, results[1], "returned")
	}
}

// A headers exchange tells messages apart that have one id and one routing key.
func TestSink_OfMessagesThatLookTheSameNoneIsLostWhenOneIsReturned(t *testing.T) {
	t.Parallel()
	b := setup(t)
	exchange, queue := b.prefix+"headers", b.queue("red", nil)
	require.NoError(t, b.channel.ExchangeDeclare(exchange, "headers", true, false, false, false, nil))
	t.Cleanup(func() { _ = b.channel.ExchangeDelete(exchange, false, false) })
	require.NoError(t, b.channel.QueueBind(queue, "", exchange, false, amqp091.Table{"x-match": "all", "colour": "red"}))
	for i := range 200 {
		page := outbox.Page{}
		for _, colour := range []string{"red", "blue"} {
			page.Messages = append(page.Messages, store.Outgoing{Message: store.Message{
				ID: fmt.Sprint("event-", i), Topic: exchange + "|", Headers: map[string]string{"colour": colour},
			}})
		}
		require.ErrorIs(t, b.Publish(t.Context(), page)[1], outbox.ErrTopicOutage)
	}
}

func TestSink_WhatATopicCantTakeIsNoFaultOfItsMessages(t *testing.T) {
	t.Parallel()
	b := setup(t)
	full := b.queue("full", amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	works := b.queue("works", nil)
	require.Equal(t, []error{nil}, b.publish("first", full))
	results := b.publish("second", full, b.prefix+"missing", b.prefix+"no exchange|key", works)
	for i, says := range []string{"full", "no queue", "no exchange"} {
		require.ErrorIs(t, results[i], outbox.ErrTopicOutage)
		require.NotErrorIs(t, results[i], outbox.ErrOutage)
		require.ErrorContains(t, results[i], says)
	}
	require.NoError(t, results[3])
	_, err := b.channel.QueuePurge(full, false)
	require.NoError(t, err)
	b.queue("missing", nil)
	require.Equal(t, []error{nil, nil}, b.publish("second", full, b.prefix+"missing"))
}

func TestSink_ThatIsClosedPublishesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	queue := b.queue("closed", nil)
	b.Close()
	require.ErrorIs(t, b.publish("a", queue)[0], outbox.ErrOutage)
}

func TestSink_AMessageThatOneQueueOfAnExchangeRefusesWaits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	full := b.queue("full", amqp091.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
	require.NoError(t, b.channel.QueueBind(full, b.prefix, "amq.direct", false, nil))
	err := b.publish("event", "amq.direct|"+b.prefix)[0]
	require.ErrorIs(t, err, outbox.ErrTopicOutage)
	require.ErrorContains(t, err, "get one more copy with each try")
}

// Each try may take as long as PublishTimeout.
func TestSink_TriesToConnectOnceForAPage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var tries atomic.Int64
	b.with(amqp.Config{Connection: amqp091.Config{Dial: func(string, string) (net.Conn, error) {
		tries.Add(1)
		return nil, os.ErrDeadlineExceeded
	}}})
	for _, err := range b.publish("event", "a", "b", "c") {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
	require.EqualValues(t, 1, tries.Load())
}
