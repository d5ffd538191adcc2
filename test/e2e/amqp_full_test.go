//go:build !norabbitmq

package e2e_test

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// refuses is a queue that is full with five messages.
var refuses = amqp091.Table{"x-max-length": 5, "x-overflow": "reject-publish"}

func TestAMQP_OrdersWaitForAQueueThatIsFull(t *testing.T) {
	t.Parallel()
	s := openAMQPShop(t)
	_, err := s.operate().QueueDeclare(s.queue, true, false, false, false, refuses)
	require.NoError(t, err)
	s.relay(nil)
	s.send(50)
	s.hears("exchange amq.default: broker has nacked it: a queue is full and refuses")
	s.worker(nil)
	s.handled()
}

// Each try puts a copy into the queues that take it. The relay says so, and does not try often.
func TestAMQP_OneFullQueueOfAnExchangeHoldsOrdersUpAndTheOthersGetCopies(t *testing.T) {
	t.Parallel()
	s := openAMQPShop(t)
	operator := s.operate()
	require.NoError(t, operator.ExchangeDeclare("events", "fanout", true, false, false, false, nil))
	for name, arguments := range map[string]amqp091.Table{s.queue: refuses, "audit": nil} {
		_, err := operator.QueueDeclare(name, true, false, false, false, arguments)
		require.NoError(t, err)
		require.NoError(t, operator.QueueBind(name, "", "events", false, nil))
	}
	s.relay(func(c *sink.Config) {
		c.Route = func(one store.Outgoing) (string, string) { return "events", one.Topic }
	})
	s.send(50)
	s.hears("exchange events: broker has nacked it: a queue is full and refuses, or has failed; other queues of the exchange have it, and get one more copy with each try")
	s.worker(nil)
	s.handled()
	copies := make(map[string]int)
	for {
		one, found, err := operator.Get("audit", true)
		require.NoError(t, err)
		if !found {
			break
		}
		copies[one.MessageId]++
	}
	require.Len(t, copies, 50, "each is there")
	most := 0
	for _, count := range copies {
		most = max(most, count)
	}
	t.Logf("%d copies of one message at most", most)
}
