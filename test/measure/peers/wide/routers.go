package main

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

const partitions = 12

// fillKafka returns a topic with the turn's orders, and Watermill's subscriber for it.
func (t *turn) fillKafka(ctx context.Context) (topic string, subscriber message.Subscriber, err error) {
	if topic, err = t.NewTopic(ctx, partitions); err != nil {
		return "", nil, err
	}
	err = t.Fill(ctx, t.total, func(number int) *kgo.Record {
		return &kgo.Record{
			Topic: topic, Partition: int32(number % 1000 % partitions), Key: []byte(accountOf(number)), Value: orderJSON(number),
			Headers: []kgo.RecordHeader{{Key: wkafka.UUIDHeaderKey, Value: []byte(watermill.NewUUID())}},
		}
	})
	if err != nil {
		return "", nil, err
	}
	subscriber, err = t.WatermillSubscriber(t.NewGroup(), 0)
	return topic, subscriber, err
}

// runRouter has a router without a service handle the turn's orders.
func (t *turn) runRouter(ctx context.Context, topic string, subscriber message.Subscriber, handle message.NoPublishHandlerFunc, middleware ...message.HandlerMiddleware) error {
	router := message.NewDefaultRouter(bed.Quiet)
	router.AddConsumerHandler(billing, topic, subscriber, handle).AddMiddleware(middleware...)
	return t.auditInvoices(ctx, runDuring(ctx, router.Run, t.awaitAll))
}

func (t *turn) handlePlainly(msg *message.Message) error {
	return t.billPlainly(msg.Context(), msg.Payload)
}

func plainKafkaRouter(ctx context.Context, t *turn) error {
	topic, subscriber, err := t.fillKafka(ctx)
	if err != nil {
		return err
	}
	return t.runRouter(ctx, topic, subscriber, t.handlePlainly)
}

// middlewareOnKafka has a key from the payload, a fingerprint and metrics.
func middlewareOnKafka(ctx context.Context, t *turn) error {
	st, err := postgres.New(t.pool, postgres.Config{})
	if err != nil {
		return err
	}
	recorded, err := metrics.New(metrics.Config{Registerer: prometheus.NewRegistry()})
	if err != nil {
		return err
	}
	fingerprint, err := consumer.JSONFingerprint(sameCents)
	if err != nil {
		return err
	}
	protection, err := consumer.New(st, consumer.Config{
		Name: billing, Key: orderKey, Fingerprint: fingerprint, Horizon: horizon, Retention: horizon + 24*time.Hour,
		OnEvent: func(ctx context.Context, event consumer.Event) {
			recorded.Consumer(ctx, event)
			t.addClaim(ctx, event)
		},
	})
	if err != nil {
		return err
	}
	topic, subscriber, err := t.fillKafka(ctx)
	if err != nil {
		return err
	}
	return t.runRouter(ctx, topic, subscriber, func(msg *message.Message) error {
		var placed order
		if err := json.Unmarshal(msg.Payload, &placed); err != nil {
			return err
		}
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		return bill(msg.Context(), tx, placed)
	}, protection.Middleware)
}

// routedOnKafka follows docs/watermill.md.
func routedOnKafka(ctx context.Context, t *turn) error {
	topic, subscriber, err := t.fillKafka(ctx)
	if err != nil {
		return err
	}
	s := oncebox.New(oncebox.Pool(t.pool, postgres.Config{}), defaultsOn(kafka.Broker{Addresses: strings.Join(t.Brokers, ",")}))
	joined, router := oncebox.Joined(s), message.NewDefaultRouter(bed.Quiet)
	router.AddConsumerHandler(billing, topic, s.Subscriber(billing, subscriber), func(msg *message.Message) error {
		var placed order
		if err := json.Unmarshal(msg.Payload, &placed); err != nil {
			return err
		}
		_, err := joined.Exec(msg.Context(), insertInvoice, placed.ID, placed.Cents)
		return err
	}).AddMiddleware(s.Middleware(billing, orderKey))
	s.Route(router)
	s.Configure(func(c *oncebox.Settings) { c.OnEvent = t.addClaim })
	return t.auditInvoices(ctx, serve(ctx, s, t.awaitAll))
}

// redisReading has no logger, since the adapter logs an error for the read that is open at its end.
var redisReading = brokers.Reading{Back: patience}

func plainRedisRouter(ctx context.Context, t *turn) error {
	return t.withTopic(ctx, brokers.Redis, func(broker brokers.Broker, topic string) error {
		subscriber, err := broker.Subscriber(topic, redisReading)
		if err != nil {
			return err
		}
		return t.runRouter(ctx, topic, subscriber, t.handlePlainly)
	})
}

func serviceOnRedis(ctx context.Context, t *turn) error {
	return t.withTopic(ctx, brokers.Redis, func(broker brokers.Broker, topic string) error {
		config := defaultsOn(pubsub.Broker{
			Subscriber: func(string) (message.Subscriber, error) { return broker.Subscriber(topic, redisReading) }, Horizon: horizon,
		})
		config.NoRelay = true
		return t.serveTopic(ctx, config, topic)
	})
}
