//go:build !nokafka

package e2e_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// safeKafkaAdapter is watermill-kafka with the settings that the middleware needs.
func safeKafkaAdapter(brokers []string, group string, logger watermill.LoggerAdapter) (*wmkafka.Subscriber, error) {
	settings := wmkafka.DefaultSaramaSubscriberConfig()
	settings.Consumer.Offsets.Initial = sarama.OffsetOldest
	settings.Consumer.IsolationLevel = sarama.ReadCommitted
	settings.Consumer.Group.Session.Timeout, settings.Consumer.Group.Heartbeat.Interval = reading.Back, reading.Back/4
	return wmkafka.NewSubscriber(wmkafka.SubscriberConfig{
		Brokers: brokers, ConsumerGroup: group,
		Unmarshaler: wmkafka.DefaultMarshaler{}, OverwriteSaramaConfig: settings,
	}, logger)
}

func kafkaStamp(msg *message.Message) time.Time {
	at, _ := wmkafka.MessageTimestampFromCtx(msg.Context())
	return at
}

var watermillKafka = release{
	subscriber: func(topic string) (message.Subscriber, error) {
		return safeKafkaAdapter(strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ","), "billing-"+topic, watermill.NopLogger{})
	},
	stamp: kafkaStamp,
}

func TestChangeOver_FromWatermillKafka(t *testing.T) {
	changeOver(t, brokers.Kafka, watermillKafka, ownRelease(brokers.Kafka))
}

// Members of other clients may come and go, as when a change is taken back.
func TestKafka_SharesItsPartitionsWithMembersOfOtherClients(t *testing.T) {
	t.Parallel()
	for _, strategy := range []sarama.BalanceStrategy{
		sarama.NewBalanceStrategyRange(), sarama.NewBalanceStrategyRoundRobin(), sarama.NewBalanceStrategySticky(),
	} {
		t.Run(strategy.Name(), func(t *testing.T) {
			t.Parallel()
			g := makeKafkaGroup(t, 2)
			own := g.subscribe(g.member(nil))
			g.shares("cooperative-sticky", own, own)

			adapter := openKafkaAdapter(t, g, func(config *wmkafka.SubscriberConfig) {
				oldest(config)
				config.OverwriteSaramaConfig.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{strategy}
			})
			g.shares(strategy.Name(), own, g.subscribe(adapter))

			require.NoError(t, adapter.Close())
			g.shares("cooperative-sticky", own, own)
		})
	}
}

// shares waits until the group shares its two partitions in this way, and has a record of each in work.
func (g *kafkaGroup) shares(protocol string, one, other <-chan *message.Message) {
	g.t.Helper()
	members := 1
	if one != other {
		members = 2
	}
	g.members(members)
	groups, err := g.admin.DescribeGroups(g.t.Context(), g.name)
	require.NoError(g.t, err)
	require.Equal(g.t, protocol, groups[g.name].Protocol)
	g.produce(append(count(0, 1, 1), count(1, 1, 1)...)...)
	first, second := next(g.t, one), next(g.t, other)
	first.Ack()
	second.Ack()
}
