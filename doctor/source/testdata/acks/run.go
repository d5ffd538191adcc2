package run

import (
	"context"
	"log"

	"github.com/IBM/sarama"
	confluent "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"

	"github.com/oncebox/oncebox/consumer"
)

var billing *consumer.Consumer

func bill(context.Context) error { return nil }

func defaults(ctx context.Context, channel *amqp.Channel) {
	reader := kafka.NewReader(kafka.ReaderConfig{GroupID: "billing"})
	_, _ = reader.ReadMessage(ctx) // finds acked-early
	_, _ = reader.FetchMessage(ctx)
	_, _ = confluent.NewConsumer(&confluent.ConfigMap{"group.id": "billing"})            // finds acked-early
	_, _ = channel.Consume("orders", "", true, false, false, false, nil)                 // finds acked-early
	_, _ = channel.ConsumeWithContext(ctx, "orders", "", true, false, false, false, nil) // finds acked-early
	_, _ = channel.Consume("orders", "", false, true, false, false, nil)
	_ = jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy} // finds acked-early
}

func first(session sarama.ConsumerGroupSession, m *sarama.ConsumerMessage) error {
	session.MarkMessage(m, "") // finds acked-early
	return billing.Deliver(session.Context(), consumer.Delivery{}, bill)
}

func deferred(ctx context.Context, m jetstream.Msg) error {
	defer m.Ack() // finds acked-early
	return billing.Deliver(ctx, consumer.Delivery{}, bill)
}

func whatever(ctx context.Context, m amqp.Delivery) {
	if err := billing.Deliver(ctx, consumer.Delivery{}, bill); err != nil { // finds acked-early
		log.Print(err)
	}
	m.Ack(false)
}

func right(ctx context.Context, m amqp.Delivery) error {
	if m.Type != "order" {
		return m.Ack(false)
	}
	err := billing.Deliver(ctx, consumer.Delivery{}, bill)
	if err != nil {
		return err
	}
	return m.Ack(false)
}
