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
)

// These tests show what Watermill's own adapter does where package consumer/amqp differs, so
// that a release which changes it is noticed.

// adapt opens the adapter on the queue.
func (q *amqpQueue) adapt(logger watermill.LoggerAdapter, prefetch int) *wmamqp.Subscriber {
	q.t.Helper()
	config := wmamqp.NewDurableQueueConfig(q.url)
	config.Consume.Qos.PrefetchCount = prefetch
	adapter, err := wmamqp.NewSubscriber(config, logger)
	require.NoError(q.t, err)
	q.t.Cleanup(func() { _ = adapter.Close() })
	return adapter
}

func TestAMQP_AdapterRequeuesAtCloseWhileTheHandlerRuns(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(1)
	adapter := queue.adapt(watermill.NopLogger{}, 1)
	inWork := next(t, queue.subscribe(adapter))
	require.NoError(t, adapter.Close())
	again := next(t, queue.subscribe(queue.adapt(watermill.NopLogger{}, 1)))
	require.Equal(t, inWork.Payload, again.Payload)
	require.True(t, inWork.Ack(), "the first handler was still at work")
}

func TestAMQP_AdapterRequeuesNackedMessagesWithoutPause(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(1)
	messages := queue.subscribe(queue.adapt(watermill.NopLogger{}, 1))
	since := time.Now()
	for range 1000 {
		next(t, messages).Nack()
	}
	t.Logf("%.0f redeliveries a second", 1000/time.Since(since).Seconds())
}

func TestAMQP_AdapterLoopsOnAHeaderThatIsNotText(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.send(amqp091.Publishing{Headers: amqp091.Table{"attempt": 1}})
	log := make(faults)
	_ = queue.subscribe(queue.adapt(log, 1))
	since := time.Now()
	for range 1000 {
		log.await(t, "metadata attempt is not a string")
	}
	t.Logf("%.0f redeliveries a second", 1000/time.Since(since).Seconds())
	queue.delete()
}

func TestAMQP_AdapterDropsTheMessageID(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.send(amqp091.Publishing{MessageId: "order-17"})
	msg := next(t, queue.subscribe(queue.adapt(watermill.NopLogger{}, 1)))
	require.Empty(t, msg.UUID)
	require.Empty(t, msg.Metadata)
	msg.Ack()
}

func TestAMQP_AdapterMakesAMessageOfADeletedQueue(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(1)
	messages := queue.subscribe(queue.adapt(watermill.NopLogger{}, 1))
	next(t, messages).Ack()
	queue.delete()
	phantom := next(t, messages)
	require.Empty(t, phantom.Payload)
	require.Empty(t, phantom.UUID)
	phantom.Ack()
}

func TestAMQP_AdapterHasOneMessageInWorkWhateverThePrefetch(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(2)
	messages := queue.subscribe(queue.adapt(watermill.NopLogger{}, 10))
	first := next(t, messages)
	require.Eventually(t, func() bool { return queue.ready() == 0 }, patience, 5*time.Millisecond)
	select {
	case <-messages:
		require.Fail(t, "two are in work")
	case <-time.After(50 * time.Millisecond):
	}
	first.Ack()
	next(t, messages).Ack()
}

func TestAMQP_AdapterPublishesWithoutConfirms(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	publisher, err := wmamqp.NewPublisher(wmamqp.NewDurableQueueConfig(queue.url), watermill.NopLogger{})
	require.NoError(t, err)
	for range 5 { // four of them are refused
		require.NoError(t, publisher.Publish(queue.name, message.NewMessage(watermill.NewUUID(), nil)))
	}
	require.NoError(t, publisher.Close())
	require.Equal(t, 1, queue.ready())
}

func TestAMQP_AdapterLosesWhatNoQueueTakes(t *testing.T) {
	t.Parallel()
	config := wmamqp.NewDurableQueueConfig(rabbitURL())
	config.Publish.ConfirmDelivery, config.Publish.Mandatory = true, true
	publisher, err := wmamqp.NewPublisher(config, watermill.NopLogger{})
	require.NoError(t, err)
	require.NoError(t, publisher.Publish("nowhere-"+watermill.NewUUID(), message.NewMessage(watermill.NewUUID(), nil)))
	require.NoError(t, publisher.Close())
}
