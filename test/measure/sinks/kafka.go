package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

// partitions is how many the topic has.
const partitions = 6

// kafkaTarget is a topic of the run's own.
func kafkaTarget(ctx context.Context, topic string) (to target, err error) {
	brokers := strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")
	conn, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return to, err
	}
	admin := kadm.NewClient(conn)
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		conn.Close()
		return to, err
	}
	config := kafka.Config{Brokers: brokers}
	exactly := func(ctx context.Context) (outbox.Sink, func(), error) {
		sink, err := kafka.NewTransactional(ctx, config)
		if err != nil {
			return nil, nil, err
		}
		return sink, sink.Close, nil
	}
	atLeast := func(context.Context) (outbox.Sink, func(), error) {
		sink, err := kafka.New(config)
		if err != nil {
			return nil, nil, err
		}
		return sink, sink.Close, nil
	}
	return target{
		name: "Kafka", topic: topic,
		relays: []relayed{{"exactly once", exactly}, {"at least once", atLeast}},
		dial:   func(context.Context) (client, error) { return dialKafka(brokers) },
		clear:  func(context.Context) error { return nil },
		remove: func(ctx context.Context) error {
			defer conn.Close()
			_, err := admin.DeleteTopics(ctx, topic)
			return err
		},
	}, nil
}

// kafkaClient is an idempotent producer that waits for all replicas in sync, as franz-go's
// defaults are.
type kafkaClient struct {
	producer *kgo.Client
	mu       sync.Mutex // guards failure
	failure  error
}

func dialKafka(brokers []string) (client, error) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.UnknownTopicRetries(-1), kgo.RequiredAcks(kgo.AllISRAcks()))
	return &kafkaClient{producer: producer}, err
}

func (c *kafkaClient) send(ctx context.Context, one store.Message) error {
	record := &kgo.Record{Topic: one.Topic, Key: []byte(one.Key), Value: one.Payload, Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(one.ID)}}}
	for name, value := range one.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	c.producer.Produce(ctx, record, func(_ *kgo.Record, err error) {
		if err != nil {
			c.mu.Lock()
			c.failure = errors.Join(c.failure, err)
			c.mu.Unlock()
		}
	})
	return nil
}

func (c *kafkaClient) wait(ctx context.Context) error {
	err := c.producer.Flush(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(err, c.failure)
}

func (c *kafkaClient) close() { c.producer.Close() }
