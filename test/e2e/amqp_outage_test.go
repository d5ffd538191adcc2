//go:build !norabbitmq

package e2e_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/test/env/rabbitd"
)

func TestAMQP_DeletedQueueMakesNoMessageAndIsFoundAgain(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(1)
		log := make(faults, 100)
		config := queue.config()
		config.Logger = log
		messages := queue.read(config)
		next(t, messages).Ack()
		queue.delete()
		log.await(t, "server cancelled the consumer")
		log.await(t, "NOT_FOUND")

		queue.make(nil)
		queue.send(amqp091.Publishing{Body: []byte("after")})
		msg := next(t, messages)
		require.Equal(t, "after", string(msg.Payload))
		msg.Ack()
	})
}

func TestAMQP_DeletedQueueIsMadeAgain(t *testing.T) {
	t.Parallel()
	queue := nameAMQPQueue(t, rabbitURL())
	config := queue.config()
	config.Make = true
	messages := queue.read(config)
	queue.delete()
	require.Eventually(t, func() bool {
		queue.connect() // a look at a missing queue closes the channel
		_, err := queue.channel.QueueDeclarePassive(queue.name, true, false, false, false, nil)
		return err == nil
	}, patience, 50*time.Millisecond)
	queue.publish(1)
	next(t, messages).Ack()
}

func TestAMQP_LostConnectionGivesTheMessageToOthersAtOnce(t *testing.T) {
	t.Parallel()
	eachAMQPKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.publish(1)
		config := queue.config()
		config.Connection.Properties = amqp091.Table{"connection_name": queue.name}
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)
		inWork := next(t, messages)
		other := queue.open(queue.config())
		others := queue.subscribe(other)

		closeConnection(t, queue.name)
		again := next(t, others) // the first handler is still at work
		require.Equal(t, inWork.Payload, again.Payload)
		require.NoError(t, inWork.Context().Err())
		inWork.Ack() // in vain, and without harm
		again.Ack()
		require.NoError(t, other.Close())

		queue.publish(1)
		next(t, messages).Ack() // it has connected again
		require.NoError(t, subscriber.Close())
		queue.settled()
	})
}

// closeConnection closes a connection as an operator does. The server tells late which there are.
func closeConnection(t *testing.T, name string) {
	t.Helper()
	require.Eventually(t, func() bool {
		var open []struct {
			Name  string `json:"name"`
			Given string `json:"user_provided_name"`
		}
		require.NoError(t, json.Unmarshal(askRabbit(t, http.MethodGet, "connections", ""), &open))
		for _, one := range open {
			if one.Given == name {
				askRabbit(t, http.MethodDelete, "connections/"+url.PathEscape(one.Name), "")
				return true
			}
		}
		return false
	}, patience, 50*time.Millisecond)
}

func TestAMQP_RestartedBrokerLosesNothingInMidWork(t *testing.T) {
	t.Parallel()
	const count = 30
	config := rabbitd.Config{Dir: t.TempDir()}
	broker, err := rabbitd.Start(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() { broker.Kill() })
	config.Port, config.ManagementPort = broker.Ports()

	type reading struct {
		queue      *amqpQueue
		subscriber *amqp.Subscriber
		messages   <-chan *message.Message
		done       map[string]bool
	}
	var readings []reading
	for _, arguments := range amqpKinds {
		queue := nameAMQPQueue(t, broker.URL())
		queue.make(arguments)
		queue.publish(count)
		subscriber := queue.open(queue.config())
		readings = append(readings, reading{queue, subscriber, queue.subscribe(subscriber), map[string]bool{}})
	}
	// First in order: RabbitMQ 3 forgets a queue that was made just before a kill.
	for i, end := range []func(*rabbitd.Server){(*rabbitd.Server).Stop, (*rabbitd.Server).Kill} {
		var inWork []*message.Message
		for _, one := range readings {
			inWork = append(inWork, next(t, one.messages))
		}
		end(broker)
		restarted, err := rabbitd.Start(t.Context(), config)
		require.NoError(t, err)
		broker = restarted
		for k, one := range readings {
			inWork[k].Ack() // in vain
			for len(one.done) < (i+1)*count/2 {
				msg := next(t, one.messages)
				one.done[string(msg.Payload)] = true
				msg.Ack()
			}
		}
	}
	for _, one := range readings {
		require.NoError(t, one.subscriber.Close())
		one.queue.connect()
		one.queue.settled()
	}
}
