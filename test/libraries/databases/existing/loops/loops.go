// Package loops has the loops of docs/existing.md. Each reads until ctx ends, and outlasts an outage of its broker.
package loops

import (
	"bytes"
	"context"
	"errors"
	"log"
	"time"

	"github.com/IBM/sarama"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop/amqploop"
	"github.com/oncebox/oncebox/consumer/loop/kafkaloop"
	"github.com/oncebox/oncebox/consumer/loop/natsloop"
)

// Feed is a *loop.Broker.
type Feed interface {
	Deliver(ctx context.Context, name string, delivery consumer.Delivery) error
}

// Again runs a loop again after each error. read makes its own client, so it goes on from the last ack.
func Again(ctx context.Context, read func(context.Context) error) error {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		log.Print(read(ctx))
	}
	return nil
}

// KafkaGo needs a config with a GroupID.
func KafkaGo(ctx context.Context, config kafka.ReaderConfig, feed Feed) error {
	reader := kafka.NewReader(config)
	defer reader.Close()
	for {
		m, err := reader.FetchMessage(ctx) // not ReadMessage, which commits first
		if err != nil {
			return err
		}
		isMarkerKey := bytes.Equal(m.Key, []byte{0, 0, 0, 0}) || bytes.Equal(m.Key, []byte{0, 0, 0, 1})
		if isMarkerKey && len(m.Headers) == 0 && len(m.Value) == 6 && bytes.HasPrefix(m.Value, []byte{0, 0}) {
			continue // the marker that ends a producer's transaction
		}
		d := consumer.Delivery{OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Time, Metadata: map[string]string{}}
		for _, h := range m.Headers {
			d.Metadata[h.Key] = string(h.Value)
		}
		if err := feed.Deliver(ctx, "billing", d); err != nil {
			return err
		}
		if err := reader.CommitMessages(ctx, m); err != nil {
			return err
		}
	}
}

// Sarama reads until the next rebalance. It needs a group that begins at the oldest offset.
func Sarama(ctx context.Context, group sarama.ConsumerGroup, topic string, feed Feed) error {
	return group.Consume(ctx, []string{topic}, handler{feed})
}

type handler struct{ feed Feed }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		d := consumer.Delivery{OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Timestamp, Metadata: map[string]string{}}
		for _, header := range m.Headers {
			d.Metadata[string(header.Key)] = string(header.Value)
		}
		if err := h.feed.Deliver(session.Context(), "billing", d); err != nil {
			return err
		}
		session.MarkMessage(m, "")
	}
	return nil
}

// FranzGo needs options with the brokers, the group and the topics.
func FranzGo(ctx context.Context, options []kgo.Opt, feed Feed) error {
	client, err := kgo.NewClient(append(options, kgo.AutoCommitMarks(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetched := client.PollFetches(ctx)
		fetched.EachError(func(_ string, _ int32, err error) { log.Print(err) }) // the client retries
		for r := range fetched.RecordsAll() {
			if err := feed.Deliver(ctx, "billing", kafkaloop.Delivery(r)); err != nil {
				return err
			}
			client.MarkCommitRecords(r)
		}
	}
	return nil
}

// FranzGoWorkers is [FranzGo] with a worker for each key of a poll.
func FranzGoWorkers(ctx context.Context, options []kgo.Opt, feed Feed) error {
	client, err := kgo.NewClient(append(options, kgo.AutoCommitMarks(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetched := client.PollRecords(ctx, 500)
		fetched.EachError(func(_ string, _ int32, err error) { log.Print(err) }) // the client retries
		byKey := make(map[string][]*kgo.Record)
		for r := range fetched.RecordsAll() {
			byKey[string(r.Key)] = append(byKey[string(r.Key)], r)
		}
		results := make(chan error, len(byKey))
		for _, records := range byKey {
			go func() {
				var err error
				for i := 0; i < len(records) && err == nil; i++ {
					err = feed.Deliver(ctx, "billing", kafkaloop.Delivery(records[i]))
				}
				results <- err
			}()
		}
		for range byKey {
			err = errors.Join(err, <-results)
		}
		if err != nil {
			return err
		}
		client.MarkCommitRecords(fetched.Records()...)
	}
	return nil
}

// AMQP reads a queue that exists.
func AMQP(ctx context.Context, url, queue string, feed Feed) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err := channel.QueueDeclare(queue+".reader", false, false, true, false, nil); err != nil {
		return err // the queue is exclusive, so one process reads, and the others try again
	}
	if err := channel.Qos(1, 0, false); err != nil {
		return err
	}
	messages, err := channel.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil) // without autoAck
	if err != nil {
		return err
	}
	for m := range messages {
		d, err := amqploop.Delivery(m)
		if err != nil {
			return err
		}
		if err := feed.Deliver(ctx, "billing", d); err != nil {
			return err
		}
		if err := m.Ack(false); err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), amqp.ErrClosed)
}

// NATS needs a durable with explicit acks, on a connection that reconnects without a limit.
func NATS(ctx context.Context, durable jetstream.Consumer, feed Feed) error {
	if durable.CachedInfo().Config.MaxAckPending != 1 {
		return errors.New("the durable needs MaxAckPending: 1, or two processes would change the order")
	}
	messages, err := durable.Messages(jetstream.PullMaxMessages(1))
	if err != nil {
		return err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		d, err := natsloop.Delivery(m)
		if err != nil {
			return err
		}
		if err := feed.Deliver(ctx, "billing", d); err != nil {
			return err
		}
		if err := m.Ack(); err != nil {
			return err
		}
	}
}
