//go:build !nokafka

package e2e_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncebox/oncebox/consumer/kafka"
)

// watchful is a member that soon knows what becomes of its topic, as on brokers before Kafka 4.1.
func (g *kafkaGroup) watchful(said *amqpLog, more ...kgo.Opt) *kafka.Subscriber {
	g.t.Helper()
	return g.member(func(c *kafka.Config) {
		c.CommitEvery, c.Logger = 100*time.Millisecond, watermill.NewSlogLogger(said.logger())
		c.Options = append(more, kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second), kgo.MaxVersions(kversion.V3_7_0()))
	})
}

// says waits until something is logged.
func (g *kafkaGroup) says(said *amqpLog, words string) {
	g.t.Helper()
	g.eventually(func() string {
		if text := said.String(); !strings.Contains(text, words) {
			return fmt.Sprintf("%q is not in the log: %s", words, text)
		}
		return ""
	})
}

// remake makes the deleted topic again, and waits until the broker knows. The controller answers earlier, and a producer that
// began then would keep the former topic's ID.
func (g *kafkaGroup) remake(partitions int32) {
	g.t.Helper()
	var id [16]byte
	g.eventually(func() string {
		made, err := g.admin.CreateTopic(g.t.Context(), partitions, 1, nil, g.topic)
		if id = made.ID; err != nil {
			return err.Error()
		}
		return ""
	})
	g.eventually(func() string {
		request := kmsg.NewPtrMetadataRequest() // the admin's answers may come from a cache
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: &g.topic}}
		if known, err := request.RequestWith(g.t.Context(), g.producer); err != nil || known.Topics[0].TopicID != id {
			return fmt.Sprint("the broker does not know the new topic: ", err)
		}
		return ""
	})
}

// deleter deletes the topic during the first fetch after due is set, answers it with the refusal, and clears due.
func (g *kafkaGroup) deleter(due *atomic.Bool, refusal *kerr.Error) meddler {
	return meddler{func(request kmsg.Request, answer kmsg.Response) bool {
		fetch, is := request.(*kmsg.FetchRequest)
		if !is || len(fetch.Topics) == 0 || len(fetch.Topics[0].Partitions) < 2 || !due.Load() {
			return false
		}
		defer due.Store(false)
		_, err := g.admin.DeleteTopics(g.t.Context(), g.topic)
		assert.NoError(g.t, err)
		assert.Eventually(g.t, func() bool {
			topics, err := g.admin.ListTopics(g.t.Context(), g.topic)
			return err == nil && !topics.Has(g.topic)
		}, patience, 20*time.Millisecond)
		one := kmsg.NewFetchResponseTopic()
		one.TopicID = fetch.Topics[0].TopicID
		for _, asked := range fetch.Topics[0].Partitions {
			refused := kmsg.NewFetchResponseTopicPartition()
			refused.Partition, refused.ErrorCode = asked.Partition, refusal.Code
			one.Partitions = append(one.Partitions, refused)
		}
		answer.(*kmsg.FetchResponse).Topics = append(answer.(*kmsg.FetchResponse).Topics, one)
		return true
	}}
}

func TestKafka_ADeletedTopicIsWaitedForAndNothingElseIsSaidOfIt(t *testing.T) {
	t.Parallel()
	for refusal, words := range map[*kerr.Error]string{kerr.UnknownTopicID: "UNKNOWN_TOPIC_ID", kerr.FencedLeaderEpoch: "Topic is gone"} {
		t.Run(refusal.Message, func(t *testing.T) {
			t.Parallel()
			g, said, due := makeKafkaGroup(t, 2), new(amqpLog), new(atomic.Bool)
			g.produce(append(count(0, 1, 1), count(1, 1, 1)...)...)
			messages := g.subscribe(g.watchful(said, kgo.Dialer(g.deleter(due, refusal).dial), kgo.DisableFetchSessions()))
			for range 2 {
				next(t, messages).Ack()
			}
			g.reaches(0, 1)
			g.reaches(1, 1)
			due.Store(true)
			require.Eventually(t, func() bool { return !due.Load() }, patience, 20*time.Millisecond)
			g.says(said, words)

			g.remake(1) // no place can be committed in the other partition
			groupOf(t, g.kafkaTopic).produce(count(0, 2, 2)...)
			require.Equal(t, "2", string(next(t, messages).Payload))
			require.NotContains(t, said.String(), "reset the offsets")
		})
	}
}

func TestKafka_ATopicThatWasMadeAgainBeginsAnewAfterARefusedCommit(t *testing.T) {
	t.Parallel()
	g, said := makeKafkaGroup(t, 1), new(amqpLog)
	g.produce(count(0, 1, 10)...)
	older, err := kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.MaxVersions(kversion.V3_7_0()))
	require.NoError(t, err)
	t.Cleanup(older.Close)
	var asked atomic.Int32
	between := meddler{func(request kmsg.Request, answer kmsg.Response) bool {
		commit, is := request.(*kmsg.OffsetCommitRequest)
		if !is || commit.Topics[0].Partitions[0].Offset != 0 {
			return false
		}
		switch asked.Add(1) {
		case 1: // what was acked late comes before it, and counts for the new topic
			late := *commit
			late.Topics = []kmsg.OffsetCommitRequestTopic{commit.Topics[0]}
			late.Topics[0].Partitions = []kmsg.OffsetCommitRequestTopicPartition{commit.Topics[0].Partitions[0]}
			late.Topics[0].Partitions[0].Offset = 10
			done, err := late.RequestWith(t.Context(), older)
			if assert.NoError(t, err) {
				assert.Zero(t, done.Topics[0].Partitions[0].ErrorCode)
			}
		case 2:
		default:
			return false
		}
		one, refused := kmsg.NewOffsetCommitResponseTopic(), kmsg.NewOffsetCommitResponseTopicPartition()
		refused.ErrorCode = kerr.RebalanceInProgress.Code
		one.Topic, one.Partitions = g.topic, append(one.Partitions, refused)
		answer.(*kmsg.OffsetCommitResponse).Topics = append(answer.(*kmsg.OffsetCommitResponse).Topics, one)
		return true
	}}
	messages := g.subscribe(g.watchful(said, kgo.Dialer(between.dial)))
	for range 5 {
		next(t, messages).Ack()
	}
	_, err = g.admin.DeleteTopics(t.Context(), g.topic)
	require.NoError(t, err)
	g.remake(1)
	groupOf(t, g.kafkaTopic).produce(count(0, 11, 40)...)
	for want := 6; want <= 40; want++ {
		msg := next(t, messages)
		require.Equal(t, fmt.Sprint(want), string(msg.Payload))
		msg.Ack()
	}
	require.EqualValues(t, 3, asked.Load())
}

func TestKafka_ATopicThatABrokerDoesNotKnowForAWhileIsNotReadAgain(t *testing.T) {
	t.Parallel()
	g, said := makeKafkaGroup(t, 1), new(amqpLog)
	g.produce(count(0, 1, 3)...)
	var unknown atomic.Bool
	between := meddler{func(request kmsg.Request, answer kmsg.Response) bool {
		fetch, is := request.(*kmsg.FetchRequest)
		if !is || !unknown.Load() {
			return false
		}
		for _, topic := range fetch.Topics {
			one, refused := kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
			refused.ErrorCode = kerr.UnknownTopicID.Code
			one.TopicID, one.Partitions = topic.TopicID, append(one.Partitions, refused)
			answer.(*kmsg.FetchResponse).Topics = append(answer.(*kmsg.FetchResponse).Topics, one)
		}
		return true
	}}
	// A fetch session would leave out of a request what has not changed.
	messages := g.subscribe(g.watchful(said, kgo.Dialer(between.dial), kgo.DisableFetchSessions()))
	for range 3 {
		next(t, messages).Ack()
	}
	g.reaches(0, 3)
	unknown.Store(true)
	g.says(said, "UNKNOWN_TOPIC_ID")
	unknown.Store(false)
	g.produce(count(0, 4, 4)...)
	msg := next(t, messages)
	require.Equal(t, "4", string(msg.Payload))
	msg.Ack()
	g.reaches(0, 4)
}
