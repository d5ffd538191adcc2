// Package loops has the loops of docs/existing.md. Each reads until ctx ends or its client fails.
package loops

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
)

// Bill is the program's handler.
type Bill func(ctx context.Context, payload []byte) error

// KafkaGo needs a reader with a GroupID.
func KafkaGo(ctx context.Context, reader *kafka.Reader, billing *consumer.Consumer, bill Bill) error {
	for {
		m, err := reader.FetchMessage(ctx) // not ReadMessage, which commits first
		if err != nil {
			return err
		}
		if len(m.Key) == 4 && len(m.Value) == 6 && bytes.HasPrefix(m.Value, []byte{0, 0}) {
			continue // the marker that ends a producer's transaction; other clients hide it
		}
		d := consumer.Delivery{Topic: m.Topic, OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Time, Metadata: map[string]string{}}
		for _, h := range m.Headers {
			d.Metadata[h.Key] = string(h.Value)
		}
		if err := billing.Deliver(ctx, d, func(ctx context.Context) error { return bill(ctx, m.Value) }); err != nil {
			return err
		}
		if err := reader.CommitMessages(ctx, m); err != nil {
			return err
		}
	}
}

// Sarama needs a group that begins at the oldest offset.
func Sarama(ctx context.Context, group sarama.ConsumerGroup, topic string, billing *consumer.Consumer, bill Bill) (err error) {
	for err == nil && ctx.Err() == nil { // each rebalance ends a session
		err = group.Consume(ctx, []string{topic}, handler{billing, bill})
	}
	return err
}

type handler struct {
	billing *consumer.Consumer
	bill    Bill
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		d := consumer.Delivery{Topic: m.Topic, OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Timestamp, Metadata: map[string]string{}}
		for _, header := range m.Headers {
			d.Metadata[string(header.Key)] = string(header.Value)
		}
		if err := h.billing.Deliver(session.Context(), d, func(ctx context.Context) error { return h.bill(ctx, m.Value) }); err != nil {
			return err
		}
		session.MarkMessage(m, "")
	}
	return nil
}

// FranzGo needs options with the brokers, the group and the topics.
func FranzGo(ctx context.Context, options []kgo.Opt, billing *consumer.Consumer, bill Bill) error {
	client, err := kgo.NewClient(append(options, kgo.AutoCommitMarks(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return err
		}
		for r := range fetched.RecordsAll() {
			d := consumer.Delivery{Topic: r.Topic, OrderingKey: string(r.Key), Payload: r.Value, Sent: r.Timestamp, Metadata: map[string]string{}}
			for _, h := range r.Headers {
				d.Metadata[h.Key] = string(h.Value)
			}
			if err := billing.Deliver(ctx, d, func(ctx context.Context) error { return bill(ctx, r.Value) }); err != nil {
				return err
			}
			client.MarkCommitRecords(r)
		}
	}
}

// AMQP reads a queue that exists.
func AMQP(ctx context.Context, channel *amqp.Channel, queue string, billing *consumer.Consumer, bill Bill) error {
	if err := channel.Qos(1, 0, false); err != nil {
		return err
	}
	messages, err := channel.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil) // without autoAck
	if err != nil {
		return err
	}
	for m := range messages {
		d := consumer.Delivery{Topic: queue, ID: m.MessageId, Payload: m.Body, Sent: m.Timestamp, Metadata: map[string]string{}}
		for name, value := range m.Headers {
			d.Metadata[name] = fmt.Sprint(value)
		}
		if err := billing.Deliver(ctx, d, func(ctx context.Context) error { return bill(ctx, m.Body) }); err != nil {
			return err
		}
		if err := m.Ack(false); err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), amqp.ErrClosed)
}

// NATS needs a durable with explicit acks.
func NATS(ctx context.Context, durable jetstream.Consumer, billing *consumer.Consumer, bill Bill) error {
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
		about, err := m.Metadata()
		if err != nil {
			return err
		}
		d := consumer.Delivery{Topic: m.Subject(), Payload: m.Data(), Sent: about.Timestamp, Metadata: map[string]string{}}
		for name := range m.Headers() {
			d.Metadata[name] = m.Headers().Get(name)
		}
		if err := billing.Deliver(ctx, d, func(ctx context.Context) error { return bill(ctx, m.Data()) }); err != nil {
			return err
		}
		if err := m.Ack(); err != nil {
			return err
		}
	}
}

// Watermill needs a subscriber that does not ack by itself.
func Watermill(ctx context.Context, sub message.Subscriber, topic string, billing *consumer.Consumer, bill Bill) error {
	router := message.NewDefaultRouter(nil)
	router.AddConsumerHandler("billing", topic, sub, func(m *message.Message) error {
		return bill(m.Context(), m.Payload)
	}).AddMiddleware(billing.Middleware)
	return router.Run(ctx)
}
