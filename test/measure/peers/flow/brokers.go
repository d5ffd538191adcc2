package main

import (
	"context"
	"errors"
	"strconv"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// everyBroker has those with lanes.
var everyBroker = []string{brokers.Kafka, brokers.NATS, brokers.RabbitMQ, brokers.SQL}

// source is the topic of a turn.
type source struct {
	// send publishes a message of the plan, and waits until the broker has it.
	send   func(ctx context.Context, n int) error
	remove func(ctx context.Context) error
}

// openSource makes the topic of a turn, with a producer of its own.
func (t *turn) openSource(ctx context.Context, broker string) (s source, err error) {
	if broker == brokers.Kafka {
		t.topic, err = t.NewTopic(ctx, t.plan.partitions)
		return source{
			send:   func(ctx context.Context, n int) error { return t.Produce(ctx, t.plan.record(t.topic, n)) },
			remove: func(context.Context) error { return nil }, // the bed does
		}, err
	}
	producer, err := brokers.Open(ctx, broker, brokers.Environment())
	if err != nil {
		return s, err
	}
	t.topic = t.NewName()
	if broker == brokers.RabbitMQ {
		err = makeOrderedQueue(t.topic)
	} else {
		err = producer.Make(ctx, t.topic)
	}
	if err != nil {
		producer.Close()
		return s, err
	}
	return source{
		send: func(ctx context.Context, n int) error {
			headers := map[string]string{numberHeader: strconv.Itoa(n), keyHeader: strconv.Itoa(t.plan.key(n))}
			return producer.Publish(ctx, t.topic, brokers.Message{Headers: headers, Payload: payloadOf(n)})
		},
		remove: func(ctx context.Context) error {
			defer producer.Close()
			return producer.Remove(ctx, t.topic)
		},
	}, nil
}

// makeOrderedQueue makes a queue with one reader at a time, as lanes need it.
func makeOrderedQueue(name string) error {
	conn, err := amqp091.Dial(brokers.Environment().RabbitMQ)
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err == nil {
		_, err = channel.QueueDeclare(name, true, false, false, false,
			amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum, amqp091.SingleActiveConsumerArg: true})
	}
	return errors.Join(err, conn.Close())
}

// subscriber has default settings but for its lanes.
func (t *turn) subscriber(broker string) (message.Subscriber, error) {
	at := brokers.Environment()
	switch broker {
	case brokers.NATS:
		return nats.NewSubscriber(nats.Config{URL: at.NATS, Stream: t.topic, Durable: consumerName, Concurrency: t.lanes, OrderingKey: nats.OrderBy(keyOf), Logger: bed.Quiet})
	case brokers.RabbitMQ:
		return amqp.NewSubscriber(amqp.Config{URL: at.RabbitMQ, Queue: t.topic, Concurrency: t.lanes, OrderingKey: keyOf, Logger: bed.Quiet})
	case brokers.SQL:
		return sqlqueue.NewSubscriber(sqlqueue.Config{Pool: t.pool, Schema: "public", Group: consumerName, Concurrency: t.lanes, OrderingKey: keyOf, Logger: bed.Quiet})
	}
	return t.kafkaSubscriber(1)
}

func (t *turn) kafkaSubscriber(batch int) (message.Subscriber, error) {
	return kafka.NewSubscriber(kafka.Config{Brokers: t.Brokers, Group: t.group, Concurrency: t.lanes, Batch: batch, Logger: bed.Quiet})
}
