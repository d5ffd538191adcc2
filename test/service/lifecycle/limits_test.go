package lifecycle_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	rabbitmq "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
	"github.com/oncebox/oncebox/test/kit/wire"
)

// limitDeliveries lets the broker drop a message after its third delivery. On RabbitMQ, the service can't see that limit.
func (b *bed) limitDeliveries() {
	switch b.Broker {
	case brokers.NATS:
		b.adjust = func(on broker.Broker) broker.Broker {
			own := on.(nats.Broker)
			own.Subscriber.MaxDeliver = 3
			return own
		}
	case brokers.SQSFIFO:
		dead := sqstest.NewQueue(b.t, ".fifo", nil)
		queue, err := dead.Client.GetQueueUrl(b.t.Context(), &sqs.GetQueueUrlInput{QueueName: new(b.topic())})
		require.NoError(b.t, err)
		_, err = dead.Client.SetQueueAttributes(b.t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: queue.QueueUrl, Attributes: map[string]string{
			"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":3}`, dead.ARN),
		}})
		require.NoError(b.t, err)
	default:
		conn, err := rabbitmq.Dial(brokers.Environment().RabbitMQ)
		require.NoError(b.t, err)
		defer conn.Close()
		channel, err := conn.Channel()
		require.NoError(b.t, err)
		_, err = channel.QueueDeclare(b.topic(), true, false, false, false, rabbitmq.Table{
			"x-queue-type": "quorum", "x-delivery-limit": 2, rabbitmq.SingleActiveConsumerArg: !b.Unordered,
		})
		require.NoError(b.t, err)
		b.adjust = func(on broker.Broker) broker.Broker { return amqp.Broker{URL: on.(amqp.Broker).URL} }
	}
}

// Four processes would return the messages four times, if each gave them up.
func TestOutage_OfAllProcessesUsesUpNoDeliveryLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		in    string
		batch int
	}{{"UnorderedRabbitMQ", 1}, {"UnorderedRabbitMQ", 10}, {"RabbitMQ", 1}, {"UnorderedNATS", 1}, {"UnorderedNATS", 10}, {"SQS", 1}} {
		t.Run(fmt.Sprint(c.in, c.batch), func(t *testing.T) {
			b := setup(t, settings[c.in])
			b.limitDeliveries()
			var all []*process
			var ways []*wire.Wire
			for range 4 {
				p, way := b.startOver(role{Name: billing, edit: func(s *oncebox.Settings) { s.Batch = c.batch }})
				all, ways = append(all, p), append(ways, way)
			}
			for _, way := range ways {
				way.Refuses.Store(true)
			}
			b.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name = $1`, overWire)
			b.send(c.batch)
			b.until("all have left, or one keeps a message that can't be returned again", func() bool {
				logs := fmt.Sprint(all)
				return strings.Count(logs, leaves) == len(all) || strings.Contains(logs, "keeps its messages")
			})
			for _, way := range ways {
				way.Refuses.Store(false)
			}
			b.handlesFrom(billing, 1)
		})
	}
}

// cancelling is a connection to RabbitMQ that calls before when a consumer is about to be cancelled.
type cancelling struct {
	net.Conn
	before func()
}

func (c cancelling) Write(frames []byte) (int, error) {
	const methodAt, basicCancel = 7, "\x00\x3c\x00\x1e"
	if len(frames) > methodAt && strings.HasPrefix(string(frames[methodAt:]), basicCancel) {
		c.before()
	}
	return c.Conn.Write(frames)
}

// The test's own channel stands for another process, which leaves a moment earlier.
func TestOutage_AProcessStaysForAMessageWhoseLastReturnComesWhileItLeaves(t *testing.T) {
	b := setup(t, settings["UnorderedRabbitMQ"])
	b.limitDeliveries()
	conn, err := rabbitmq.Dial(brokers.Environment().RabbitMQ)
	require.NoError(t, err)
	defer conn.Close()
	other, err := conn.Channel()
	require.NoError(t, err)
	take := func() (held rabbitmq.Delivery) {
		b.until("the other process has the message", func() (found bool) {
			held, found, err = other.Get(b.topic(), false)
			require.NoError(t, err)
			return found
		})
		return held
	}
	b.send(1)
	require.NoError(t, take().Nack(false, true))
	held := take()
	giveBack := sync.OnceFunc(func() {
		assert.NoError(t, held.Nack(false, true))
		_, found, err := other.Get(b.topic(), false) // the queue answers after it has passed the message on
		assert.NoError(t, err)
		assert.False(t, found)
	})
	b.adjust = func(on broker.Broker) broker.Broker {
		own := amqp.Broker{URL: on.(amqp.Broker).URL}
		own.Connection.Dial = func(network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(t.Context(), network, address)
			return cancelling{conn, giveBack}, err
		}
		return own
	}
	p, way := b.startOver(role{Name: billing})
	way.Refuses.Store(true)
	b.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name = $1`, overWire)
	b.send(1)
	const stays = "keeps its messages"
	b.until("it leaves or stays", func() bool { return strings.Contains(fmt.Sprint(p), leaves) || strings.Contains(fmt.Sprint(p), stays) })
	require.Contains(t, fmt.Sprint(p), stays)
	way.Refuses.Store(false)
	b.send(1) // for its new consumer
	b.handlesFrom(billing, 1)
}

func TestWait_ForADependencyUsesUpNoDeliveryLimit(t *testing.T) {
	onEach(t, "UnorderedRabbitMQ UnorderedNATS SQS", func(_ *testing.T, b *bed) {
		b.limitDeliveries()
		var runs atomic.Int32
		b.start(role{Name: billing, edit: func(c *oncebox.Settings) { c.NackDelay = glance / 10 }, before: func(_ context.Context, e Entry) error {
			if e.Number == 1 && runs.Add(1) < 6 {
				return dedup.NotNow(net.ErrClosed)
			}
			return nil
		}})
		b.send(10)
		b.handlesFrom(billing, 1)
	})
}
