//go:build !norabbitmq

package e2e_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// anyDelivery lets watermill-amqp read the messages of any producer, with their ids.
type anyDelivery struct{ wmamqp.DefaultMarshaler }

func (anyDelivery) Unmarshal(sent amqp091.Delivery) (*message.Message, error) {
	return amqp.Unmarshal(sent)
}

func amqpStamp(msg *message.Message) time.Time {
	at, _ := time.Parse(time.RFC3339, msg.Metadata.Get(amqp.MetadataTimestamp))
	return at
}

// safeAMQPAdapter is watermill-amqp with the settings that the middleware needs.
func safeAMQPAdapter(url string, logger watermill.LoggerAdapter) (*wmamqp.Subscriber, error) {
	config := wmamqp.NewDurableQueueConfig(url)
	config.Marshaler = anyDelivery{}
	return wmamqp.NewSubscriber(config, logger)
}

var watermillAMQP = release{
	// The queue is the adapter's own.
	prepare: func(t *testing.T, topic string) {
		conn, err := amqp091.Dial(rabbitURL())
		require.NoError(t, err)
		defer conn.Close()
		channel, err := conn.Channel()
		require.NoError(t, err)
		_, err = channel.QueueDelete(topic, false, false, false)
		require.NoError(t, err)
		adapter, err := safeAMQPAdapter(rabbitURL(), watermill.NopLogger{})
		require.NoError(t, err)
		require.NoError(t, adapter.SubscribeInitialize(topic))
		require.NoError(t, adapter.Close())
	},
	subscriber: func(string) (message.Subscriber, error) { return safeAMQPAdapter(rabbitURL(), watermill.NopLogger{}) },
	stamp:      amqpStamp,
}

func TestChangeOver_FromWatermillAMQP(t *testing.T) {
	changeOver(t, brokers.RabbitMQ, watermillAMQP, ownRelease(brokers.RabbitMQ))
}

// Each service has a queue of its own at the adapter's fanout exchange.
func TestAMQP_ReadsTheQueueThatTheAdapterHasBound(t *testing.T) {
	t.Parallel()
	queue := nameAMQPQueue(t, rabbitURL())
	exchange := queue.name
	config := wmamqp.NewDurablePubSubConfig(queue.url, wmamqp.GenerateQueueNameTopicNameWithSuffix("billing"))
	adapter, err := wmamqp.NewSubscriber(config, watermill.NopLogger{})
	require.NoError(t, err)
	require.NoError(t, adapter.SubscribeInitialize(exchange))
	require.NoError(t, adapter.Close())
	queue.name = exchange + "_billing"
	t.Cleanup(func() {
		queue.delete()
		require.NoError(t, queue.channel.ExchangeDelete(exchange, false, false))
	})

	publisher, err := wmamqp.NewPublisher(config, watermill.NopLogger{})
	require.NoError(t, err)
	require.NoError(t, publisher.Publish(exchange, order("1")))
	require.NoError(t, publisher.Close())
	msg := next(t, queue.read(queue.config()))
	require.Equal(t, "1", msg.Metadata.Get("order_id"))
	msg.Ack()
}
