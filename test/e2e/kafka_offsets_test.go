//go:build !nokafka

package e2e_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncebox/oncebox/consumer/kafka"
)

func TestKafka_NewGroupBeginsWithTheOldestAndARestartGoesOnWhereItWas(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 10)...)
	other := []kgo.Opt{kgo.ConsumerGroup("other"), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd())}
	for round := range 2 {
		member := g.member(func(c *kafka.Config) { c.Options = other }) // the package's own settings win
		messages := g.subscribe(member)
		for i := range 5 {
			msg := next(t, messages)
			require.Equal(t, fmt.Sprint(5*round+i+1), string(msg.Payload))
			msg.Ack()
			<-msg.Context().Done()
		}
		require.NoError(t, member.Close())
		require.EqualValues(t, 5*(round+1), g.offset(0))
	}
}

func TestKafka_OffsetIsCommittedAfterTheAckAndAllBeforeIt(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 2)
	g.produce(append(count(0, 1, 3), count(1, 1, 3)...)...)
	messages := g.subscribe(g.member(func(c *kafka.Config) { c.CommitEvery = 100 * time.Millisecond }))

	for range 5 { // all of them but the second of partition 0, which stays in work
		if msg := next(t, messages); partitionOf(t, msg) == 1 || string(msg.Payload) == "1" {
			msg.Ack()
		}
	}
	g.reaches(1, 3)
	require.EqualValues(t, 1, g.offset(0))
}

func TestKafka_CommitEveryIsWhatACrashBringsAgain(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 3)...)
	network := new(frozen)
	crashed := g.member(func(c *kafka.Config) { c.CommitEvery, c.Options = time.Hour, network.options() })
	messages := g.subscribe(crashed)
	for range 3 {
		next(t, messages).Ack()
	}
	network.freeze() // as far as the broker knows, it died here
	t.Cleanup(network.thaw)
	again := next(t, g.subscribe(g.member(nil)))
	require.Equal(t, "1", string(again.Payload))
	again.Ack()
}

func TestKafka_OffsetThatTheTopicHasNotGoesOnWithTheOldest(t *testing.T) {
	t.Parallel()
	for fact, offset := range map[string]int64{"retention was faster": 2, "the end was lost": 100} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			g := makeKafkaGroup(t, 1)
			g.produce(count(0, 1, 10)...)
			var offsets kadm.Offsets
			offsets.AddOffset(g.topic, 0, offset, -1)
			require.NoError(t, g.admin.CommitAllOffsets(t.Context(), g.name, offsets))
			offsets = nil
			offsets.AddOffset(g.topic, 0, 5, -1)
			_, err := g.admin.DeleteRecords(t.Context(), offsets)
			require.NoError(t, err)
			require.Equal(t, "6", string(next(t, g.subscribe(g.member(nil))).Payload))
		})
	}
}

func TestKafka_NewPartitionIsReadFromItsBeginning(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	messages := g.subscribe(g.member(func(c *kafka.Config) {
		c.Options = []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(time.Second)}
	}))
	g.members(1)
	_, err := g.admin.CreatePartitions(t.Context(), 1, g.topic)
	require.NoError(t, err)
	g.eventually(func() string { // until the producer knows of it
		if err := g.producer.ProduceSync(t.Context(), &kgo.Record{Topic: g.topic, Partition: 1}).FirstErr(); err != nil {
			return err.Error()
		}
		return ""
	})
	require.EqualValues(t, 1, partitionOf(t, next(t, messages)))
}

func TestKafka_TopicThatWasMadeAnewIsReadFromItsBeginning(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 3)...)
	messages := g.subscribe(g.member(func(c *kafka.Config) {
		c.Options = []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(time.Second)}
	}))
	old := make(map[string]bool)
	for range 3 {
		msg := next(t, messages)
		old[msg.UUID] = true
		msg.Ack()
	}
	g.reaches(0, 3)
	_, err := g.admin.DeleteTopics(t.Context(), g.topic)
	require.NoError(t, err)
	g.reaches(0, -1)
	_, err = g.admin.CreateTopic(t.Context(), 1, 1, nil, g.topic)
	require.NoError(t, err)
	groupOf(t, g.kafkaTopic).produce(count(0, 4, 5)...)
	for _, want := range []string{"4", "5"} {
		msg := next(t, messages)
		require.Equal(t, want, string(msg.Payload))
		require.False(t, old[msg.UUID], "it has the UUID of another record")
		msg.Ack()
	}
	g.reaches(0, 2)
}

// What was read before a topic goes is acked, and may be committed, when the next one is there.
func TestKafka_AcksOfADeletedTopicSkipNothingInTheNewOne(t *testing.T) {
	t.Parallel()
	for protocol, more := range map[string][]kgo.Opt{"Kafka 4": nil, "Kafka 3.7": {kgo.MaxVersions(kversion.V3_7_0())}} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			g := makeKafkaGroup(t, 1)
			g.produce(count(0, 1, 10)...)
			messages := g.subscribe(g.member(func(c *kafka.Config) {
				c.CommitEvery = 100 * time.Millisecond
				c.Options = append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(time.Second)}, more...)
			}))
			for range 5 {
				next(t, messages).Ack()
			}
			_, err := g.admin.DeleteTopics(t.Context(), g.topic)
			require.NoError(t, err)
			g.eventually(func() string {
				if _, err = g.admin.CreateTopic(t.Context(), 1, 1, nil, g.topic); err != nil {
					return err.Error()
				}
				return ""
			})
			groupOf(t, g.kafkaTopic).produce(count(0, 11, 40)...)
			for want := 6; want <= 40; want++ {
				msg := next(t, messages)
				require.Equal(t, fmt.Sprint(want), string(msg.Payload))
				msg.Ack()
			}
		})
	}
}

func TestKafka_TopicThatCannotBeIsAnErrorThatNamesIt(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	member := g.member(nil)
	_, err := member.Subscribe(t.Context(), "no/topic")
	require.ErrorContains(t, err, "subscribe: topic no/topic: INVALID_TOPIC_EXCEPTION")

	require.NoError(t, member.Close())
	require.NoError(t, member.Close(), "closing twice")
	_, err = member.Subscribe(context.Background(), g.topic)
	require.ErrorContains(t, err, "subscriber is closed")
}
