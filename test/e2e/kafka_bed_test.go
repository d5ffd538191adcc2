//go:build !nokafka

package e2e_test

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/internal/testing/await"
)

// kafkaGroup is a topic of the test's own, and a consumer group that reads it.
type kafkaGroup struct {
	*kafkaTopic
	name     string
	producer *kgo.Client
}

func makeKafkaGroup(t *testing.T, partitions int32) *kafkaGroup {
	t.Helper()
	return groupOf(t, makeKafkaTopic(t, partitions, nil))
}

func groupOf(t *testing.T, topic *kafkaTopic) *kafkaGroup {
	t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(topic.brokers...), kgo.UnknownTopicRetries(-1), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	require.NoError(t, err)
	t.Cleanup(producer.Close)
	return &kafkaGroup{topic, "billing-" + topic.topic, producer}
}

// produce stores records, in order.
func (g *kafkaGroup) produce(records ...*kgo.Record) {
	g.t.Helper()
	for _, one := range records {
		one.Topic = g.topic
	}
	require.NoError(g.t, g.producer.ProduceSync(g.t.Context(), records...).FirstErr())
}

// count are records of a partition whose values are the numbers from..through.
func count(partition int32, from, through int) (records []*kgo.Record) {
	for number := from; number <= through; number++ {
		records = append(records, &kgo.Record{Partition: partition, Value: strconv.AppendInt(nil, int64(number), 10)})
	}
	return records
}

// config is that of a member whose absence is noticed soon, and which doesn't wait long for what
// a test has left in work.
func (g *kafkaGroup) config() kafka.Config {
	return kafka.Config{
		Brokers: g.brokers, Group: g.name, SessionTimeout: 6 * time.Second,
		NackDelay: 10 * time.Millisecond, CloseTimeout: time.Second,
	}
}

// member opens a subscriber. change may be nil.
func (g *kafkaGroup) member(change func(*kafka.Config)) *kafka.Subscriber {
	g.t.Helper()
	config := g.config()
	if change != nil {
		change(&config)
	}
	opened, err := kafka.NewSubscriber(config)
	require.NoError(g.t, err)
	g.t.Cleanup(func() { _ = opened.Close() })
	return opened
}

func (g *kafkaGroup) subscribe(member message.Subscriber) <-chan *message.Message {
	g.t.Helper()
	messages, err := member.Subscribe(g.t.Context(), g.topic)
	require.NoError(g.t, err)
	return messages
}

// offset is where the group goes on in a partition; -1: it has none.
func (g *kafkaGroup) offset(partition int32) int64 {
	g.t.Helper()
	offset, err := g.fetchOffset(partition)
	require.NoError(g.t, err)
	return offset
}

func (g *kafkaGroup) fetchOffset(partition int32) (int64, error) {
	offsets, err := g.admin.FetchOffsets(g.t.Context(), g.name)
	if at, ok := offsets.Lookup(g.topic, partition); ok {
		return at.At, err
	}
	return -1, err
}

// reaches waits until the group would go on at an offset.
func (g *kafkaGroup) reaches(partition int32, offset int64) {
	g.t.Helper()
	g.eventually(func() string {
		if at, err := g.fetchOffset(partition); err != nil || at != offset { // a broker may have come back just now
			return fmt.Sprintf("offset of partition %d is %d, not %d: %v", partition, at, offset, err)
		}
		return ""
	})
}

// members waits until the group is at rest with so many members.
func (g *kafkaGroup) members(want int) {
	g.t.Helper()
	g.eventually(func() string {
		groups, err := g.admin.DescribeGroups(g.t.Context(), g.name)
		require.NoError(g.t, err)
		state := groups[g.name]
		if atRest := state.State == "Stable" || state.State == "Empty"; !atRest || len(state.Members) != want {
			return fmt.Sprintf("group is %s with %d members, not %d", state.State, len(state.Members), want)
		}
		return ""
	})
}

// eventually waits until wrong finds nothing more to complain of.
func (g *kafkaGroup) eventually(wrong func() string) {
	g.t.Helper()
	await.NoError(g.t, patience, 20*time.Millisecond, func() error {
		if complaint := wrong(); complaint != "" {
			return errors.New(complaint)
		}
		return nil
	})
}

// partitionOf is the partition of a message.
func partitionOf(t *testing.T, msg *message.Message) int32 {
	t.Helper()
	partition, err := strconv.ParseInt(msg.Metadata.Get(kafka.MetadataPartition), 10, 32)
	require.NoError(t, err)
	return int32(partition)
}
