package bed

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"
)

// NewTopic makes an empty topic.
func (b *Bed) NewTopic(ctx context.Context, partitions int) (string, error) {
	topic := b.NewName()
	if _, err := b.cluster.CreateTopic(ctx, int32(partitions), 1, nil, topic); err != nil {
		return "", fmt.Errorf("make a topic: %w", err)
	}
	b.topics = append(b.topics, topic)
	return topic, nil
}

// NewGroup returns the name of a consumer group that has read nothing.
func (b *Bed) NewGroup() string {
	group := b.NewName()
	b.groups = append(b.groups, group)
	return group
}

// Produce sends records to the partitions that they name, and waits until Kafka has them.
func (b *Bed) Produce(ctx context.Context, records ...*kgo.Record) error {
	if err := b.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return nil
}

// newProducer waits for a topic that was just made, which may be unknown to its broker for a while.
func (b *Bed) newProducer(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(b.Brokers...), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

// Stage produces records in a transaction. Consumers get them all at once when release is called, which must come before the
// next Stage. So the cost of producing them is not measured.
func (b *Bed) Stage(ctx context.Context, records []*kgo.Record) (release func() error, err error) {
	if b.stager == nil {
		if b.stager, err = b.newProducer(kgo.TransactionalID(b.NewName())); err != nil {
			return nil, err
		}
	}
	if err = b.stager.BeginTransaction(); err == nil {
		err = b.stager.ProduceSync(ctx, records...).FirstErr()
	}
	if err != nil {
		return nil, fmt.Errorf("produce: %w", err)
	}
	return func() error { return b.stager.EndTransaction(ctx, kgo.TryCommit) }, nil
}

// fillStep is how many records are in memory while a topic is filled.
const fillStep = 200_000

// Fill produces the records with the numbers from 0 to count-1, in that order.
func (b *Bed) Fill(ctx context.Context, count int, record func(n int) *kgo.Record) error {
	for first := 0; first < count; first += fillStep {
		records := make([]*kgo.Record, min(fillStep, count-first))
		for i := range records {
			records[i] = record(first + i)
		}
		if err := b.Produce(ctx, records...); err != nil {
			return err
		}
	}
	return nil
}

// WatermillSubscriber returns Watermill's own, for a group that starts at the oldest record. Its ChannelBufferSize is
// buffer, if that is above sarama's default.
func (b *Bed) WatermillSubscriber(group string, buffer int) (message.Subscriber, error) {
	client := wkafka.DefaultSaramaSubscriberConfig()
	client.Consumer.Offsets.Initial, client.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
	client.ChannelBufferSize = max(client.ChannelBufferSize, buffer)
	return wkafka.NewSubscriber(wkafka.SubscriberConfig{
		Brokers: b.Brokers, Unmarshaler: wkafka.DefaultMarshaler{}, OverwriteSaramaConfig: client, ConsumerGroup: group,
	}, Quiet)
}
