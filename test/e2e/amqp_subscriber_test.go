//go:build !norabbitmq

package e2e_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/dedup"
)

func TestAMQP_MessageIsAckedOnlyAfterItsHandler(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(2)
		way := new(cable)
		config := queue.config()
		config.Connection.Dial = way.dial
		config.Prefetch = 1 // the broker sends the second message only when it has taken the ack of the first
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)

		next(t, messages).Ack()
		inWork := next(t, messages)
		way.cut() // the broker takes back what is not acked
		require.Equal(t, "2", string(inWork.Payload))
		inWork.Ack() // too late

		again := next(t, messages)
		require.Equal(t, "2", string(again.Payload))
		require.Equal(t, "true", again.Metadata.Get(amqp.MetadataRedelivered))
		again.Ack()
		require.NoError(t, subscriber.Close())
		queue.settled()
	})
}

func TestAMQP_NackedMessageStaysAwayForTheDelay(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(1)
		config := queue.config()
		config.NackDelay = 200 * time.Millisecond
		messages := queue.read(config)
		msg := next(t, messages)
		require.Equal(t, "false", msg.Metadata.Get(amqp.MetadataRedelivered))
		for range 3 {
			since := time.Now()
			msg.Nack()
			msg = next(t, messages)
			require.Greater(t, time.Since(since), config.NackDelay*9/10)
			require.Equal(t, "true", msg.Metadata.Get(amqp.MetadataRedelivered), "it was in the queue")
		}
		msg.Ack()
	})
}

func TestAMQP_RetryAfterKeepsTheMessageAwayAndTheHandlerFree(t *testing.T) {
	t.Parallel()
	const away = 400 * time.Millisecond
	bed := setup(t)
	queue := makeAMQPQueue(t, nil)
	for _, id := range []string{"not yet", "now"} {
		queue.send(amqp091.Publishing{MessageId: id})
	}
	box := bed.consumer(bed.db.Pool, func(config *consumer.Config) {
		config.Key, config.NackDelay = amqp.MessageID(), time.Minute
	})
	var order []string
	var asked time.Time
	handle := box.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		order = append(order, msg.UUID)
		if msg.UUID == "not yet" && asked.IsZero() {
			asked = time.Now()
			return nil, dedup.RetryAfter(errors.New("the account is not open yet"), away)
		}
		return nil, insert(msg.Context(), bed.db.Schema, msg.UUID)
	})
	messages := queue.read(queue.config())
	answer(t, messages, handle, 3)
	require.Equal(t, []string{"not yet", "now", "not yet"}, order)
	require.Greater(t, time.Since(asked), away*9/10)
	bed.onceEach("now", "not yet")
}

func TestAMQP_NackedMessagesThatWaitHoldUpNoOther(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(3)
		config := queue.config()
		config.NackDelay = 2 * patience // longer than next waits
		messages := queue.read(config)
		for _, want := range []string{"1", "2", "3"} {
			msg := next(t, messages)
			require.Equal(t, want, string(msg.Payload))
			msg.Nack()
		}
	})
}

func TestAMQP_NothingIsInWorkWhenAllThatIsPrefetchedWaits(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(4)
		config := queue.config()
		config.Prefetch, config.NackDelay = 3, 5*time.Second
		messages := queue.read(config)

		var first time.Time
		for i := range config.Prefetch {
			msg := next(t, messages)
			require.Equal(t, fmt.Sprint(i+1), string(msg.Payload))
			if first.IsZero() {
				first = time.Now()
			}
			msg.Nack()
		}
		require.Eventually(t, func() bool { return queue.ready() == 1 }, patience, 10*time.Millisecond)
		next(t, messages).Ack()
		require.Greater(t, time.Since(first), config.NackDelay*9/10)
	})
}

func TestAMQP_ConcurrencyIsHowManyAreInWork(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(10)
		config := queue.config()
		config.Concurrency, config.Prefetch = 4, 8
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)
		inWork := make([]*message.Message, config.Concurrency)
		for i := range inWork {
			inWork[i] = next(t, messages)
		}
		require.Eventually(t, func() bool { return queue.ready() == 2 }, patience, 5*time.Millisecond)
		select {
		case msg := <-messages:
			require.Fail(t, "one more is in work", "%s", msg.Payload)
		default:
		}
		for _, msg := range inWork {
			msg.Ack()
		}
		for range 6 {
			next(t, messages).Ack()
		}
		require.NoError(t, subscriber.Close())
		queue.settled()
	})
}

func TestAMQP_OneAtATimeComesInOrder(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		const count = 100
		queue.publish(count)
		messages := queue.read(queue.config())
		for i := range count {
			msg := next(t, messages)
			require.Equal(t, fmt.Sprint(i+1), string(msg.Payload))
			msg.Ack()
		}
	})
}

func TestAMQP_SubscriptionsShareTheQueue(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		const count = 90
		type share struct {
			reader int
			msg    *message.Message
		}
		shares := make(chan share)
		config := queue.config()
		config.Concurrency, config.Prefetch = 2, 2
		subscriber := queue.open(config)
		for i := range 3 {
			messages := queue.subscribe(subscriber)
			go func() {
				for msg := range messages {
					shares <- share{i, msg}
				}
			}()
		}
		queue.publish(count)
		seen, readers := map[string]bool{}, map[int]bool{}
		for range count {
			one := <-shares
			require.False(t, seen[string(one.msg.Payload)], "message %s came twice", one.msg.Payload)
			seen[string(one.msg.Payload)], readers[one.reader] = true, true
			one.msg.Ack()
		}
		require.NoError(t, subscriber.Close())
		require.Len(t, readers, 3)
		queue.settled()
	})
}

func TestAMQP_SubscriberNamesAWrongTopic(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	subscriber := queue.open(queue.config())
	_, err := subscriber.Subscribe(t.Context(), "orders")
	require.ErrorContains(t, err, `topic is "orders", but the queue is "`+queue.name)

	require.NoError(t, subscriber.Close())
	require.NoError(t, subscriber.Close(), "closing twice")
	_, err = subscriber.Subscribe(t.Context(), queue.name)
	require.ErrorContains(t, err, "subscriber is closed")
}
