//go:build !nokafka

package e2e_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
)

// These tests show what Watermill's own adapter does where package consumer/kafka differs, so
// that a release which changes it is noticed.

// openKafkaPublisher opens Watermill's publisher with its own settings.
func openKafkaPublisher(t *testing.T, g *kafkaGroup) *wmkafka.Publisher {
	t.Helper()
	publisher, err := wmkafka.NewPublisher(wmkafka.PublisherConfig{
		Brokers: g.brokers, Marshaler: wmkafka.DefaultMarshaler{},
	}, watermill.NopLogger{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = publisher.Close() })
	return publisher
}

// openKafkaAdapter opens Watermill's subscriber for the group. change may be nil.
func openKafkaAdapter(t *testing.T, g *kafkaGroup, change func(*wmkafka.SubscriberConfig)) *wmkafka.Subscriber {
	t.Helper()
	config := wmkafka.SubscriberConfig{
		Brokers: g.brokers, ConsumerGroup: g.name, Unmarshaler: wmkafka.DefaultMarshaler{},
		OverwriteSaramaConfig: wmkafka.DefaultSaramaSubscriberConfig(),
	}
	if change != nil {
		change(&config)
	}
	adapter, err := wmkafka.NewSubscriber(config, watermill.NopLogger{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = adapter.Close() })
	return adapter
}

// subscribeKafkaAdapter joins the group with Watermill's subscriber. change may be nil.
func subscribeKafkaAdapter(t *testing.T, g *kafkaGroup, change func(*wmkafka.SubscriberConfig)) <-chan *message.Message {
	t.Helper()
	return g.subscribe(openKafkaAdapter(t, g, change))
}

func oldest(config *wmkafka.SubscriberConfig) {
	config.OverwriteSaramaConfig.Consumer.Offsets.Initial = sarama.OffsetOldest
}

func TestKafka_AdapterGivesRecordsOfOtherProducersNoUUID(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 1)...)
	msg := next(t, subscribeKafkaAdapter(t, g, oldest))
	require.Equal(t, "1", string(msg.Payload))
	require.Empty(t, msg.UUID)
	msg.Ack()
}

func TestKafka_AdapterMissesWhatWasThereBeforeItsGroup(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 10)...)
	messages := subscribeKafkaAdapter(t, g, nil)
	for number := 11; ; number++ { // it says nowhere when it has begun
		g.produce(count(0, number, number)...)
		select {
		case msg := <-messages:
			first, err := strconv.Atoi(string(msg.Payload))
			require.NoError(t, err)
			require.Greater(t, first, 10)
			msg.Ack()
			return
		case <-time.After(50 * time.Millisecond):
			require.Less(t, number, 1000, "no message came")
		}
	}
}

func TestKafka_AdapterWorksOnWithAPartitionThatItHasLost(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 1)...)
	soon := func(config *wmkafka.SubscriberConfig) {
		oldest(config)
		config.OverwriteSaramaConfig.Consumer.Group.Rebalance.Timeout = 3 * time.Second
	}
	first := subscribeKafkaAdapter(t, g, soon)
	next(t, first).Nack()
	deliveries := make(chan *message.Message)
	go func() {
		for msg := range first {
			select {
			case deliveries <- msg:
			default:
			}
			msg.Nack()
		}
	}()
	heir := next(t, subscribeKafkaAdapter(t, g, soon)) // it has the partition, and the record in work
	for range 10 {
		require.Equal(t, heir.Payload, (<-deliveries).Payload)
	}
	heir.Ack()
}

// sessions tells when a session of the adapter ends: when it has heard of a rebalance.
type sessions struct {
	wmkafka.SaramaTracer
	sarama.ConsumerGroupHandler
	ended chan struct{}
}

func (s sessions) WrapConsumerGroupHandler(handler sarama.ConsumerGroupHandler) sarama.ConsumerGroupHandler {
	s.ConsumerGroupHandler = handler
	return s
}

func (s sessions) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	context.AfterFunc(session.Context(), func() { s.ended <- struct{}{} })
	return s.ConsumerGroupHandler.ConsumeClaim(session, claim)
}

func TestKafka_AdapterForgetsAnAckThatComesDuringARebalance(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 1)...)
	ended := make(chan struct{}, 10)
	first := subscribeKafkaAdapter(t, g, func(config *wmkafka.SubscriberConfig) {
		oldest(config)
		config.Tracer = sessions{ended: ended}
	})
	inWork := next(t, first)
	second := subscribeKafkaAdapter(t, g, oldest)
	<-ended
	inWork.Ack()
	var again *message.Message
	select {
	case again = <-first:
	case again = <-second:
	case <-time.After(patience):
	}
	require.NotNil(t, again, "the record stays away")
	require.Equal(t, inWork.Payload, again.Payload)
	again.Ack()
}

func TestKafka_AdapterPublishesWithoutKeyAndWaitsForOneReplica(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	require.NoError(t, openKafkaPublisher(t, g).Publish(g.topic, message.NewMessage("uuid-1", nil)))
	require.Nil(t, g.records()[0].Key)
	settings := wmkafka.DefaultSaramaSyncPublisherConfig()
	require.Equal(t, sarama.WaitForLocal, settings.Producer.RequiredAcks)
	require.False(t, settings.Producer.Idempotent)
}
