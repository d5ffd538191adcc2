package lifecycle_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// session notes the session timeout of the last client that joins a group.
type session struct{ atomic.Int64 }

func (s *session) OnNewClient(client *kgo.Client) {
	if group, _ := client.OptValue(kgo.ConsumerGroup).(string); group != "" {
		s.Store(int64(client.OptValue(kgo.SessionTimeout).(time.Duration)))
	}
}

func TestSession_IsShortAlsoInALiveGroupWithAnotherBalancer(t *testing.T) {
	b := setup(t, setting{Broker: brokers.Kafka, Defaults: true})
	for range 2 {
		var asked session
		b.adjust = func(on broker.Broker) broker.Broker {
			own := on.(kafka.Broker)
			own.Options = []kgo.Opt{kgo.WithHooks(&asked), kgo.Balancers(kgo.CooperativeStickyBalancer())}
			return own
		}
		b.start(role{Name: billing})
		b.send(2)
		b.handlesFrom(billing, 1)
		require.Equal(t, 12*time.Second, time.Duration(asked.Load()))
	}
}

// The cleaner replaces the first timestamp of a batch with a tombstone by the time at which that may go (KIP-534).
func TestPosition_BeforeACompactedBatchHasTheTimeOfItsRecord(t *testing.T) {
	b := setup(t, settings["Kafka"])
	_, err := b.kafka().AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact")}, {Name: "segment.ms", Value: new("1000")}, {Name: "min.cleanable.dirty.ratio", Value: new("0.01")},
	}, b.topic())
	require.NoError(t, err)
	b.pause(b.start(role{Name: billing}))

	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers.Environment().Kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	require.NoError(t, err)
	defer producer.Close()
	send := func(at time.Time, values ...[]byte) {
		for _, value := range values {
			producer.Produce(t.Context(), &kgo.Record{Topic: b.topic(), Key: append([]byte("key"), value...), Value: value, Timestamp: at}, nil)
		}
		require.NoError(t, producer.Flush(t.Context()))
	}
	old := time.Now().Add(-3 * time.Hour).Truncate(time.Millisecond)
	send(old, []byte("1"), []byte("1"), nil)
	b.until("the cleaner has removed the first record", func() bool {
		send(time.Now(), []byte("2")) // it ends the segment
		reader, err := kgo.NewClient(kgo.SeedBrokers(brokers.Environment().Kafka),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{b.topic(): {0: kgo.NewOffset().AtStart()}}))
		require.NoError(t, err)
		defer reader.Close()
		return reader.PollRecords(t.Context(), 1).Records()[0].Offset > 0
	})
	cleaned := time.Now()
	b.start(role{Name: billing})
	b.until("the broker is asked again", func() bool { return b.fact(billing).At.After(cleaned) })
	require.WithinDuration(t, old, b.fact(billing).Finished, time.Second)
}
