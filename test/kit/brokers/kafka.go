//go:build !nokafka

package brokers

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
)

const partitions = 8

func init() { openers[Kafka] = openKafka }

type kafkaBroker struct {
	brokers []string
	login   []kgo.Opt
	client  *kgo.Client
	admin   *kadm.Client
}

func openKafka(ctx context.Context, at Addresses) (Broker, error) {
	b := &kafkaBroker{brokers: strings.Split(at.Kafka, ",")}
	if at.KafkaUser != "" {
		b.login = []kgo.Opt{kgo.SASL(scram.Auth{User: at.KafkaUser, Pass: at.KafkaPassword}.AsSha256Mechanism())}
	}
	// A topic that was just made may be unknown to its broker for a while.
	client, err := kgo.NewClient(append(slices.Clone(b.login), kgo.SeedBrokers(b.brokers...), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		return nil, err
	}
	b.client, b.admin = client, kadm.NewClient(client)
	return b, client.Ping(ctx)
}

func (b *kafkaBroker) Make(ctx context.Context, topic string) error {
	_, err := b.admin.CreateTopic(ctx, partitions, 1, nil, topic)
	return err
}

func (b *kafkaBroker) Remove(ctx context.Context, topic string) error {
	_, err := b.admin.DeleteTopic(ctx, topic)
	return err
}

func (b *kafkaBroker) Publish(ctx context.Context, topic string, messages ...Message) error {
	records := make([]*kgo.Record, len(messages))
	for i, one := range messages {
		records[i] = &kgo.Record{Topic: topic, Key: []byte(one.Key), Value: one.Payload}
		for name, value := range one.Headers {
			records[i].Headers = append(records[i].Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
	}
	return b.client.ProduceSync(ctx, records...).FirstErr()
}

// groupOf is the topic's own: groups belong to the whole cluster.
func groupOf(topic string) string { return Group + "-" + topic }

func (b *kafkaBroker) Subscriber(topic string, r Reading) (message.Subscriber, error) {
	options := slices.Clone(b.login)
	if r.Member != "" {
		options = append(options, kgo.InstanceID(r.Member))
	}
	config := kafka.Config{
		Options: options, Brokers: b.brokers, Group: groupOf(topic) + r.Group, Batch: r.Batch, NackDelay: r.NackDelay, CommitEvery: 100 * time.Millisecond,
		SessionTimeout: r.Back, RebalanceTimeout: 2 * r.Back, RevokeTimeout: r.Back, HandlerTimeout: r.Back / 2, Logger: r.Logger,
	}
	if r.OrderingKey != nil {
		config.Concurrency, config.OrderingKey = max(r.Concurrency, 1), r.OrderingKey
	}
	return kafka.NewSubscriber(config)
}

func (b *kafkaBroker) Progress(ctx context.Context, topic string) (done, total int, err error) {
	ends, err := b.admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return 0, 0, err
	}
	committed, err := b.admin.FetchOffsets(ctx, groupOf(topic))
	if err != nil {
		return 0, 0, err
	}
	ends.Each(func(end kadm.ListedOffset) { total += int(end.Offset) })
	committed.Each(func(one kadm.OffsetResponse) { done += max(0, int(one.At)) })
	return done, total, nil
}

func (b *kafkaBroker) Rewind(ctx context.Context, topic string) error {
	_, err := b.admin.DeleteGroup(ctx, groupOf(topic))
	return err
}

func (b *kafkaBroker) Redeliver(context.Context, string) error { return nil }

func (b *kafkaBroker) Sink(ctx context.Context) (outbox.Sink, func(), error) {
	to, err := sink.NewTransactional(ctx, sink.Config{Brokers: b.brokers, Options: b.login, PublishTimeout: 5 * time.Second})
	if err != nil {
		return nil, nil, err
	}
	return to, to.Close, nil
}

func (b *kafkaBroker) Read(ctx context.Context, topic string) (payloads [][]byte, err error) {
	records, err := KafkaRecords(ctx, b.admin, b.brokers, topic)
	for _, record := range records {
		payloads = append(payloads, record.Value)
	}
	return payloads, err
}

func (b *kafkaBroker) Close() { b.client.Close() }
