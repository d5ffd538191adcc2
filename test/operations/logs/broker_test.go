package logs_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestLogs_ABrokerThatIsAwayIsTwoLines(t *testing.T) {
	t.Parallel()
	at := brokers.Environment()
	for name, subscriber := range map[string]func(p *program, topic string, over *line) (message.Subscriber, error){
		brokers.Kafka: func(p *program, topic string, over *line) (message.Subscriber, error) {
			return kafka.NewSubscriber(kafka.Config{Brokers: []string{at.Kafka}, Group: topic, Options: []kgo.Opt{kgo.Dialer(over.DialContext)}, Logger: p.watermill()})
		},
		brokers.NATS: func(p *program, topic string, over *line) (message.Subscriber, error) {
			conn, err := natsgo.Connect(at.NATS, natsgo.SetCustomDialer(over), natsgo.MaxReconnects(-1), natsgo.ReconnectWait(100*time.Millisecond))
			require.NoError(p, err)
			p.Cleanup(conn.Close)
			return nats.NewSubscriber(nats.Config{Conn: conn, Stream: topic, Durable: "billing", Concurrency: 4, Logger: p.watermill()})
		},
		brokers.RabbitMQ: func(p *program, topic string, over *line) (message.Subscriber, error) {
			return amqp.NewSubscriber(amqp.Config{URL: at.RabbitMQ, Queue: topic, Connection: amqp091.Config{Dial: over.Dial}, Logger: p.watermill()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := open(t)
			broker, err := brokers.Open(t.Context(), name, at)
			require.NoError(t, err)
			t.Cleanup(broker.Close)
			topic := p.db.Schema
			require.NoError(t, broker.Make(t.Context(), topic))
			t.Cleanup(func() { _ = broker.Remove(context.WithoutCancel(t.Context()), topic) })
			over := new(line)
			from, err := subscriber(p, topic, over)
			require.NoError(t, err)
			messages, err := from.Subscribe(t.Context(), topic)
			require.NoError(t, err)
			next := func() {
				require.NoError(t, broker.Publish(t.Context(), topic, brokers.Message{Payload: []byte(`{}`)}))
				(<-messages).Ack()
			}
			next()
			over.cut()
			p.awaitLines(1)
			over.mend()
			p.awaitLines(2)
			next()
			require.NoError(t, from.Close())
			p.outage("Broker is unavailable; its messages wait", "Broker is back")
		})
	}
}

// refusals counts how often a group has let somebody not in.
type refusals struct{ atomic.Int32 }

// OnGroupManageError implements kgo.HookGroupManageError.
func (r *refusals) OnGroupManageError(error) { r.Add(1) }

func TestLogs_AGroupThatLetsNobodyInIsOneLine(t *testing.T) {
	t.Parallel()
	p, at := open(t), brokers.Environment()
	broker, err := brokers.Open(t.Context(), brokers.Kafka, at)
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	topic := p.db.Schema
	require.NoError(t, broker.Make(t.Context(), topic))
	t.Cleanup(func() { _ = broker.Remove(context.WithoutCancel(t.Context()), topic) })
	refused := new(refusals)
	from, err := kafka.NewSubscriber(kafka.Config{
		Brokers: []string{at.Kafka}, Group: topic, SessionTimeout: 500 * time.Millisecond, // the broker wants 6 s
		Options: []kgo.Opt{kgo.WithHooks(refused)}, Logger: p.watermill(),
	})
	require.NoError(t, err)
	_, err = from.Subscribe(t.Context(), topic)
	require.NoError(t, err)
	p.await("it is refused again", func() bool { return refused.Load() >= 3 })
	require.NoError(t, from.Close())
	require.Len(t, p.lines(), 1)
	require.Contains(t, p.lines()[0], "INVALID_SESSION_TIMEOUT")
}
