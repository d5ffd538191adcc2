//go:build !norabbitmq

package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/test/env/rabbitd"
)

func TestAMQP_ServerWantsAnAnswerInTime(t *testing.T) {
	t.Parallel()
	const ackTimeout = 2 * time.Second
	dir := t.TempDir()
	settings := fmt.Sprintf("[{rabbit, [{consumer_timeout, %d}, {channel_tick_interval, 100}]}].", ackTimeout.Milliseconds())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte(settings), 0o644))
	broker, err := rabbitd.Start(t.Context(), rabbitd.Config{Dir: dir})
	require.NoError(t, err)
	t.Cleanup(broker.Kill)

	t.Run("a handler that takes longer loses its message to others", func(t *testing.T) {
		t.Parallel()
		queue := nameAMQPQueue(t, broker.URL())
		queue.make(amqpKinds["quorum"])
		queue.send(amqp091.Publishing{Body: []byte("slow")})
		log := make(faults, 100)
		config := queue.config()
		config.Concurrency, config.Logger = 4, log
		messages := queue.read(config)
		slow := next(t, messages)
		const count = 10 // of 50 ms: the next one is sent later, and has more time left
		queue.publish(count)
		workThrough(t, messages, count)
		queue.send(amqp091.Publishing{Body: []byte("in work")})
		inWork := next(t, messages)

		for again := ""; again != "slow"; { // before 4.3 what is in work comes again with it
			msg := next(t, messages)
			again = string(msg.Payload)
			msg.Ack()
		}
		require.NoError(t, slow.Context().Err())
		if queue.version >= 403 {
			log.await(t, "server cancelled the consumer")
		} else {
			log.await(t, "delivery acknowledgement on channel 1 timed out")
		}
		slow.Ack() // in vain
		queue.publish(count)
		for done := 0; done < count; {
			msg := next(t, messages)
			if string(msg.Payload) != "in work" {
				require.Equal(t, "false", msg.Metadata.Get(amqp.MetadataRedelivered), "it was sent to the consumer that is cancelled")
				done++
			}
			msg.Ack()
		}
		inWork.Ack()
	})
	t.Run("a classic queue waits for as long as it takes since 4.3", func(t *testing.T) {
		t.Parallel()
		queue, witness := nameAMQPQueue(t, broker.URL()), nameAMQPQueue(t, broker.URL())
		queue.make(amqpKinds["classic"])
		witness.make(amqpKinds["quorum"])
		log := make(faults, 100)
		config, beside := queue.config(), witness.config()
		config.Logger, beside.Concurrency = log, 2
		subscriber := queue.open(config)
		queue.publish(1)
		slow := next(t, queue.subscribe(subscriber))
		witness.publish(1)
		messages := witness.read(beside)
		late := next(t, messages)
		next(t, messages).Ack() // the time is over
		late.Ack()
		if queue.version < 403 {
			log.await(t, "delivery acknowledgement on channel 1 timed out")
			slow.Ack() // in vain
			return
		}
		slow.Ack()
		require.NoError(t, subscriber.Close())
		require.Empty(t, log)
		queue.settled()
	})
	t.Run("messages that wait for their turn are put back before", func(t *testing.T) {
		t.Parallel()
		const count = 60 // of 50 ms
		queue := nameAMQPQueue(t, broker.URL())
		queue.make(amqpKinds["quorum"])
		queue.publish(count)
		log := make(faults, 100)
		config := queue.config()
		config.Prefetch, config.AckTimeout, config.Logger = count, ackTimeout, log
		require.Equal(t, count, workThrough(t, queue.read(config), count))
		require.Empty(t, log)
	})
	t.Run("a message that is to stay away for longer is put back before", func(t *testing.T) {
		t.Parallel()
		bed := setup(t)
		queue := nameAMQPQueue(t, broker.URL())
		queue.make(amqpKinds["quorum"])
		queue.send(amqp091.Publishing{MessageId: "order-17"})
		log := make(faults, 100)
		config := queue.config()
		config.AckTimeout, config.Logger = ackTimeout, log
		messages := queue.read(config)
		handle := bed.consumer(bed.db.Pool, func(config *consumer.Config) { config.Key = amqp.MessageID() }).
			Middleware(func(*message.Message) ([]*message.Message, error) {
				return nil, dedup.RetryAfter(errors.New("not before tomorrow"), 24*time.Hour)
			})
		for range 2 {
			msg := next(t, messages)
			_, err := handle(msg)
			require.Error(t, err)
			msg.Nack()
		}
		next(t, messages).Ack()
		require.Empty(t, log)
	})
}

func TestAMQP_WhoWaitsForTooLongIsPutBackWhileAHandlerIsAtWork(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(10) // all are prefetched, so no new one can come before those that were put back
		config := queue.config()
		config.AckTimeout = time.Second
		messages := queue.read(config)
		next(t, messages).Ack()
		slow := next(t, messages)
		worked := time.NewTimer(2 * config.AckTimeout)
		<-worked.C
		slow.Ack()
		msg := next(t, messages)
		require.Equal(t, "true", msg.Metadata.Get(amqp.MetadataRedelivered))
		msg.Ack()
	})
}
