//go:build !norabbitmq

package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
)

// managed is the queue's configuration with the management API.
func (q *amqpQueue) managed() amqp.Config {
	config := q.config()
	config.ManagementURL = os.Getenv("ONCEBOX_AMQP_MANAGEMENT_URL")
	return config
}

// manage changes something by the management API until the test ends.
func manage(t *testing.T, path, body string) {
	t.Helper()
	askRabbit(t, http.MethodPut, path, body)
	t.Cleanup(func() { askRabbit(t, http.MethodDelete, path, "") })
}

func TestAMQP_QueueThatGivesMessagesUpTooEarlyIsRefused(t *testing.T) {
	t.Parallel()
	for fact, row := range map[string]struct {
		argument int
		policy   string
		want     string // empty: accepted
	}{
		"by argument":                {10, "", "after 10 returns of a message the broker drops it, and MaxAttempts is 10"},
		"by policy":                  {0, `{"delivery-limit": 3, "dead-letter-exchange": "lost"}`, `after 3 returns of a message the broker dead-letters it to exchange "lost"`},
		"a higher limit is accepted": {11, "", ""},
		"no limit is accepted":       {0, "", ""},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			queue := nameAMQPQueue(t, rabbitURL())
			if row.policy != "" {
				manage(t, "policies/%2F/"+queue.name, fmt.Sprintf(`{"pattern": "^%s$", "apply-to": "queues", "definition": %s}`, queue.name, row.policy))
			}
			arguments := amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum}
			if row.argument != 0 {
				arguments["x-delivery-limit"] = row.argument
			}
			queue.make(arguments)
			if row.want == "" {
				queue.open(queue.managed())
				return
			}
			_, err := amqp.NewSubscriber(queue.managed())
			require.ErrorIs(t, err, amqp.ErrDeliveryLimit)
			require.ErrorContains(t, err, "check queue "+queue.name)
			require.ErrorContains(t, err, row.want)
		})
	}
}

func TestAMQP_APolicyThatDropsMessagesIsSaid(t *testing.T) {
	t.Parallel()
	for kind, arguments := range amqpKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			queue := nameAMQPQueue(t, rabbitURL())
			manage(t, "policies/%2F/"+queue.name, fmt.Sprintf(`{"pattern": "^%s$", "apply-to": "queues", "definition": {"max-length": 5}}`, queue.name))
			queue.make(arguments)
			said, config := new(amqpLog), queue.managed()
			config.Logger = watermill.NewSlogLogger(said.logger())
			queue.open(config)
			require.Contains(t, said.String(), "set x-overflow, or the policy's overflow, to reject-publish")
		})
	}
}

func TestAMQP_EveryReturnCountsAgainstTheDeliveryLimitBefore43(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum, "x-delivery-limit": 2})
	queue.publish(1)
	for range 3 { // shutdowns, which are nobody's failure
		subscriber := queue.open(queue.config())
		_ = queue.subscribe(subscriber)
		require.Eventually(t, func() bool { return queue.ready() == 0 }, patience, 5*time.Millisecond)
		require.NoError(t, subscriber.Close())
	}
	left := 0 // the message is lost
	if queue.version >= 403 {
		left = 1
	}
	require.Eventually(t, func() bool { return queue.ready() == left }, patience, 5*time.Millisecond)
}

func TestAMQP_LostConnectionsCountAgainstTheDeliveryLimit(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum, "x-delivery-limit": 2})
	queue.publish(1)
	way := new(cable)
	config := queue.config()
	config.Connection.Dial = way.dial
	messages := queue.read(config)
	for range 3 {
		msg := next(t, messages)
		require.Equal(t, "1", string(msg.Payload))
		way.cut()
		msg.Ack() // in vain
	}
	queue.send(amqp091.Publishing{Body: []byte("after")})
	msg := next(t, messages)
	require.Equal(t, "after", string(msg.Payload), "the first is lost")
	msg.Ack()
}

func TestAMQP_MakeMakesADurableQuorumQueueWithoutALimit(t *testing.T) {
	t.Parallel()
	queue := nameAMQPQueue(t, rabbitURL())
	config := queue.managed()
	config.Make, config.MaxAttempts = true, 1000
	subscriber := queue.open(config)
	queue.publish(1)
	next(t, queue.subscribe(subscriber)).Ack()

	arguments := amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum}
	if queue.version >= 400 {
		arguments["x-delivery-limit"] = -1
	}
	queue.make(arguments) // which another kind of queue would refuse
	queue.open(config)    // finds it
}

func TestAMQP_StreamIsRefused(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeStream})
	_, err := amqp.NewSubscriber(queue.managed())
	require.ErrorContains(t, err, "queue is a stream")
}

func TestAMQP_ManagementIsAskedInTheVirtualHostOfTheConnection(t *testing.T) {
	t.Parallel()
	host := "billing-" + uuid.NewString()
	manage(t, "vhosts/"+host, "")
	address, err := amqp091.ParseURI(rabbitURL())
	require.NoError(t, err)
	manage(t, "permissions/"+host+"/"+address.Username, `{"configure": ".*", "write": ".*", "read": ".*"}`)
	address.Vhost = host
	queue := nameAMQPQueue(t, address.String())
	queue.make(amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeStream})
	_, err = amqp.NewSubscriber(queue.managed())
	require.ErrorContains(t, err, "queue is a stream")
	config := queue.managed()
	config.URL, config.Connection.Vhost = rabbitURL(), host
	_, err = amqp.NewSubscriber(config)
	require.ErrorContains(t, err, "queue is a stream")
}

func TestAMQP_ManagementErrorsTellNoPassword(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, nil)
	config := queue.config()
	for address, want := range map[string]string{
		"http://user:hunter2@127.0.0.1:1": "connection refused",
		"gopher://user:hunter2@127.0.0.1": "unsupported protocol",
	} {
		config.ManagementURL = address
		_, err := amqp.NewSubscriber(config)
		require.ErrorContains(t, err, "ask the management API: ")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestAMQP_QueueOfAnotherConnectionIsRefused(t *testing.T) {
	t.Parallel()
	queue := nameAMQPQueue(t, rabbitURL())
	const durable, autoDelete, exclusive, noWait = false, false, true, false
	_, err := queue.channel.QueueDeclare(queue.name, durable, autoDelete, exclusive, noWait, nil)
	require.NoError(t, err)
	_, err = amqp.NewSubscriber(queue.config())
	require.ErrorContains(t, err, "RESOURCE_LOCKED")
}

func TestAMQP_PrioritiesAreTheQueues(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, amqp091.Table{"x-max-priority": 9})
	for _, priority := range []uint8{1, 9, 5} {
		queue.send(amqp091.Publishing{Priority: priority, Body: fmt.Append(nil, priority)})
	}
	messages := queue.read(queue.config())
	for _, want := range []string{"9", "5", "1"} {
		msg := next(t, messages)
		require.Equal(t, want, string(msg.Payload))
		msg.Ack()
	}
}

func TestAMQP_SingleActiveConsumerKeepsTheOrderWithAStandby(t *testing.T) {
	t.Parallel()
	for kind, arguments := range amqpKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			const count = 41
			single := amqp091.Table{"x-single-active-consumer": true}
			for name, value := range arguments {
				single[name] = value
			}
			queue := makeAMQPQueue(t, single)
			queue.publish(count)
			config := queue.config()
			config.Prefetch = 1
			want := 0
			take := func(messages <-chan *message.Message) *message.Message {
				msg := next(t, messages)
				want++
				require.Equal(t, fmt.Sprint(want), string(msg.Payload))
				return msg
			}
			active := queue.open(config)
			messages := queue.subscribe(active)
			take(messages).Ack()
			for want < count {
				standby := queue.open(config)
				others := queue.subscribe(standby)
				for range 3 {
					take(messages).Ack()
				}
				last := take(messages)
				closed := make(chan error, 1)
				go func() { closed <- active.Close() }()
				select {
				case msg := <-others:
					require.Fail(t, "the standby overtook", "%s", msg.Payload)
				case <-time.After(50 * time.Millisecond):
				}
				last.Ack()
				require.NoError(t, <-closed)
				active, messages = standby, others
			}
			require.NoError(t, active.Close())
			queue.settled()
		})
	}
}
