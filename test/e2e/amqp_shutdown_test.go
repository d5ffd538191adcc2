//go:build !norabbitmq

package e2e_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/timers"
)

func TestAMQP_CloseHandsBackAtOnceWhatNoHandlerHasSeen(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(3)
		config := queue.config()
		config.NackDelay = time.Minute
		closing, other := queue.open(config), queue.open(config)
		messages := queue.subscribe(closing)
		next(t, messages).Nack() // it waits for its requeue
		inWork := next(t, messages)
		require.Eventually(t, func() bool { return queue.ready() == 0 }, time.Minute, 10*time.Millisecond,
			"the third is prefetched")

		closed := make(chan error, 1)
		go func() { closed <- closing.Close() }()
		others := queue.subscribe(other)
		got := map[string]bool{}
		for range 2 {
			msg := next(t, others)
			got[string(msg.Payload)] = true
			msg.Ack()
		}
		require.Equal(t, map[string]bool{"1": true, "3": true}, got)
		require.Empty(t, closed, "Close did not wait for the handler")
		require.NoError(t, inWork.Context().Err(), "the handler was cancelled")
		inWork.Ack()
		require.NoError(t, <-closed)
		closedEmpty(t, messages)
		require.NoError(t, other.Close())
		queue.settled()
	})
}

func TestAMQP_CloseGivesUpOnAHungHandlerWithoutAckingIt(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(1)
		config := queue.config()
		config.CloseTimeout = 50 * time.Millisecond
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)
		hung := next(t, messages)
		require.ErrorContains(t, subscriber.Close(), "still in flight after 50ms: 1")
		require.Error(t, hung.Context().Err())
		closedEmpty(t, messages)
		require.True(t, hung.Ack(), "an ack that comes too late")

		again := next(t, queue.read(queue.config()))
		require.Equal(t, hung.Payload, again.Payload)
		again.Ack()
	})
}

func TestAMQP_MessageThatNobodyReadsIsHandedBack(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(1)
	subscriber := queue.open(queue.config())
	_ = queue.subscribe(subscriber)
	require.Eventually(t, func() bool { return queue.ready() == 0 }, patience, 5*time.Millisecond)
	require.NoError(t, subscriber.Close())
	require.Equal(t, 1, queue.ready())
}

func TestAMQP_EndOfTheContextStopsAndWaitsForTheHandler(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	queue.publish(2)
	subscriber := queue.open(queue.config())
	ctx, cancel := context.WithCancel(t.Context())
	messages, err := subscriber.Subscribe(ctx, queue.name)
	require.NoError(t, err)

	first := next(t, messages)
	cancel()
	<-first.Context().Done()
	require.Eventually(t, func() bool { return queue.ready() == 1 }, patience, 5*time.Millisecond)
	first.Ack()
	closedEmpty(t, messages)
	next(t, queue.subscribe(subscriber)).Ack()
	require.NoError(t, subscriber.Close())
	queue.settled()
}

func TestAMQP_RouterReturnsOnlyAfterTheAckArrived(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(1) // is prefetched each time, and handed back
		for range 10 {   // the router chooses at random between Close and the context
			queue.publish(1)
			router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
			require.NoError(t, err)
			started, release := make(chan struct{}), make(chan struct{})
			router.AddConsumerHandler("billing", queue.name, queue.open(queue.config()), func(*message.Message) error {
				close(started)
				<-release
				return nil
			})
			ended := make(chan error, 1)
			go func() { ended <- router.Run(t.Context()) }()
			<-started
			require.Eventually(t, func() bool { return queue.ready() == 0 }, patience, time.Millisecond)
			closed := make(chan error, 1)
			go func() { closed <- router.Close() }()
			require.Eventually(t, func() bool { return queue.ready() == 1 }, patience, time.Millisecond)
			close(release)
			require.NoError(t, <-closed)
			require.NoError(t, <-ended)
			require.Equal(t, 1, queue.ready())
		}
	})
}

func TestAMQP_CloseEndsOnAConnectionThatIsDead(t *testing.T) {
	t.Parallel()
	timers.Beat(t, 30*time.Second, func() time.Duration { // the heartbeat would need longer
		queue := makeAMQPQueue(t, nil)
		way := new(cable)
		config := queue.config()
		config.Connection.Dial = way.dial
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)
		way.dead.Store(true)
		since := time.Now()
		require.NoError(t, subscriber.Close())
		closedEmpty(t, messages)
		took := time.Since(since)
		return took
	})
}
