package lifecycle_test

import (
	"context"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	kafkasub "github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/wire"
)

// The silent node takes each connection but the third after the cut, so the process must also give up a new one that gets no answer.
func TestCutOff_FromOneNodeOfRabbitMQAProcessTakesAnother(t *testing.T) {
	b := setup(t, settings["RabbitMQ"])
	address, err := url.Parse(brokers.Environment().RabbitMQ)
	require.NoError(t, err)
	first := wire.To(t, address.Host)
	var since atomic.Int32
	since.Store(-1000)
	b.adjust = func(on broker.Broker) broker.Broker {
		own := on.(amqp.Broker)
		own.Connection.Dial = func(network, other string) (net.Conn, error) {
			if since.Add(1) < 3 {
				other = first.Address.String()
			}
			return new(net.Dialer).DialContext(t.Context(), network, other)
		}
		return own
	}
	b.start(role{Name: billing})
	first.Freeze()
	since.Store(0)
	b.send(10)
	b.handlesFrom(billing, 1)
}

// A node that has lost its cluster keeps its clients, while the queue forgets them.
func TestCutOff_FromItsClusterANodeOfRabbitMQIsLeft(t *testing.T) {
	b := setup(t, settings["RabbitMQ"])
	var toCluster sync.Map
	b.adjust = func(on broker.Broker) broker.Broker {
		own := on.(amqp.Broker)
		own.Connection.Heartbeat = time.Hour // the node itself would send them
		own.Connection.Dial = func(network, address string) (net.Conn, error) {
			server, err := new(net.Dialer).DialContext(t.Context(), network, address)
			if err != nil {
				return nil, err
			}
			client, node := net.Pipe()
			toCluster.Store(server, true)
			go func() { _, _ = io.Copy(node, server) }()
			go func() { _, _ = io.Copy(server, node); _ = server.Close(); _, _ = io.Copy(io.Discard, node) }()
			return client, nil
		}
		return own
	}
	p := b.start(role{Name: billing})
	toCluster.Range(func(server, _ any) bool { _ = server.(net.Conn).Close(); return true })
	b.send(10)
	b.handlesFrom(billing, 1)
	p.says("has lost its cluster")
}

// questions counts a client's requests for metadata.
type questions struct{ atomic.Int32 }

func (q *questions) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Metadata.Int16() {
		q.Add(1)
	}
}

// A leader that has lost its cluster answers each fetch with nothing, so only such a question shows the new one.
func TestCutOff_AnIdleMemberOfKafkaKeepsAskingForLeaders(t *testing.T) {
	b, asked := setup(t, settings["Kafka"]), new(questions)
	sub, err := kafkasub.NewSubscriber(kafkasub.Config{
		Brokers: strings.Split(brokers.Environment().Kafka, ","), Group: b.groupOf(billing), Options: []kgo.Opt{kgo.WithHooks(asked), kgo.MetadataMaxAge(time.Hour)},
	})
	require.NoError(t, err)
	defer sub.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	messages, err := sub.Subscribe(ctx, b.topic())
	require.NoError(t, err)
	b.send(1)
	(<-messages).Ack()
	before := asked.Load()
	b.until("it asks twice more", func() bool { return asked.Load() >= before+2 })
}

func TestStop_OfOneOfTwoProcessesLeavesItsConsumerRunning(t *testing.T) {
	t.Parallel()
	for name, isCut := range map[string]bool{"with its broker": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			b := setup(t, onNATS)
			b.start(role{Name: billing})
			direct, err := b.broker()
			require.NoError(t, err)
			cut, way := over(t, direct)
			b.adjust = func(broker.Broker) broker.Broker { return cut }
			second := b.start(role{Name: billing})
			b.until("both read", func() bool { return len(b.fact(billing).Readers) == 2 })
			if isCut {
				way.Freeze()
			}
			second.stop()
			require.Len(t, b.fact(billing).Readers, 1, "it would pass for silent")
			all, err := census.Take(t.Context(), roles.Of(b.store))
			require.NoError(t, err)
			require.Equal(t, census.Running, all.Consumers[billing].State(all.Now))
			require.NotContains(t, strings.Join(b.cutOff(), " "), "silent")
		})
	}
}
