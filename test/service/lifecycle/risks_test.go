package lifecycle_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/test/env/kafkad"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// canLose is what a service logs of a risky topic or queue.
const canLose = "the broker can lose messages"

func TestStart_WarnsOnlyOfABrokerThatCanDropAMessage(t *testing.T) {
	onEach(t, "UnorderedNATS SQS", func(t *testing.T, b *bed) {
		if b.Broker == brokers.SQSFIFO { // a durable would keep its setting
			safe := b.start(role{Name: billing})
			safe.stop()
			require.NotContains(t, safe.String(), canLose)
		}
		b.limitDeliveries()
		b.start(role{Name: billing}).says(canLose)
	})
}

func TestStart_CreatesThreeReplicasInAClusterAndWarnsOfOne(t *testing.T) {
	b := setup(t, onNATS)
	_, cluster := ownnats.JetStreams(t)
	b.adjust = func(broker.Broker) broker.Broker { return nats.Broker{URL: cluster, Create: true} }
	creator := b.start(role{Name: billing})
	creator.stop()
	require.NotContains(t, creator.String(), canLose)

	conn, err := natsgo.Connect(cluster)
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	name, err := js.StreamNameBySubject(t.Context(), b.topic())
	require.NoError(t, err)
	stream, err := js.Stream(t.Context(), name)
	require.NoError(t, err)
	config := stream.CachedInfo().Config
	require.Equal(t, 3, config.Replicas)
	config.Replicas = 1
	_, err = js.UpdateStream(t.Context(), config)
	require.NoError(t, err)
	b.start(role{Name: billing}).says("one replica in a cluster")
}

func TestStart_CreatesReplicasInAClusterOfKafkaAndWarnsOfOne(t *testing.T) {
	b := setup(t, settings["Kafka"])
	first, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(first.Kill)
	second, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir(), Join: first})
	require.NoError(t, err)
	t.Cleanup(second.Kill)
	b.adjust = func(broker.Broker) broker.Broker { return kafka.Broker{Addresses: first.Address(), Create: true} }
	client, err := kgo.NewClient(kgo.SeedBrokers(first.Address()))
	require.NoError(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	b.until("both brokers are there", func() bool {
		cluster, err := admin.BrokerMetadata(t.Context())
		return err == nil && len(cluster.Brokers) == 2
	})
	b.start(role{Name: billing}).stop()
	created, err := admin.ListTopics(t.Context(), b.topic())
	require.NoError(t, err)
	require.Equal(t, 2, created[b.topic()].Partitions.NumReplicas())

	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, b.topicOf(witness))
	require.NoError(t, err)
	b.start(role{Name: witness}).says("one replica in a cluster")
}

// unaware is a connection to a Kafka broker that does not know a topic when it is first asked for its settings.
type unaware struct {
	net.Conn
	topic, other []byte
	left         *atomic.Int32
}

func (u unaware) Write(request []byte) (int, error) {
	if len(request) > 6 && binary.BigEndian.Uint16(request[4:]) == uint16(kmsg.DescribeConfigs) && u.left.Add(-1) >= 0 {
		request = bytes.ReplaceAll(request, u.topic, u.other)
	}
	return u.Conn.Write(request)
}

func (u unaware) Read(answer []byte) (int, error) {
	n, err := u.Conn.Read(answer)
	copy(answer, bytes.ReplaceAll(answer[:n], u.other, u.topic))
	return n, err
}

func TestStart_WaitsForATopicThatOneBrokerDoesNotKnowYet(t *testing.T) {
	b := setup(t, settings["Kafka"])
	b.start(role{Name: billing}).stop() // it has created the topic
	var left atomic.Int32
	left.Store(8)
	b.adjust = func(on broker.Broker) broker.Broker {
		own := on.(kafka.Broker)
		own.Create, own.Options = false, []kgo.Opt{kgo.RequestRetries(0), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return unaware{conn, []byte(b.topic()), []byte("x" + b.topic()[1:]), &left}, err
		})}
		return own
	}
	b.start(role{Name: billing}).says("UNKNOWN_TOPIC_OR_PARTITION")
	b.send(3)
	b.handlesFrom(billing, 1)
}
