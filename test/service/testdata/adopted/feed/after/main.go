// This command counts posts and builds a feed, with a router on watermill-kafka.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	broker "github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	ctx, topic, brokers := context.Background(), os.Getenv("TOPIC"), []string{os.Getenv("ONCEBOX_KAFKA_BROKERS")}
	pool := must(pgxpool.New(ctx, os.Getenv("DATABASE_URL")))
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{Broker: broker.Broker{Addresses: brokers[0]}, Migrate: true})
	db := oncebox.Joined(s)
	subscriber := func(group string) message.Subscriber {
		config := kafka.DefaultSaramaSubscriberConfig()
		config.Consumer.Offsets.Initial, config.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
		config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = 6*time.Second, time.Second
		return must(kafka.NewSubscriber(kafka.SubscriberConfig{
			Brokers: brokers, ConsumerGroup: group + "-" + topic, OverwriteSaramaConfig: config, Unmarshaler: kafka.DefaultMarshaler{},
		}, nil))
	}
	publisher := must(kafka.NewPublisher(kafka.PublisherConfig{Brokers: brokers, Marshaler: kafka.DefaultMarshaler{}}, nil))
	count := func(msg *message.Message) ([]*message.Message, error) {
		_, err := db.Exec(msg.Context(), `INSERT INTO effects SELECT 'count', $1::jsonb ->> 'id', ($1::jsonb ->> 'cents')::int`, string(msg.Payload))
		return []*message.Message{message.NewMessage("", msg.Payload)}, err
	}
	show := func(msg *message.Message) error {
		_, err := db.Exec(msg.Context(), `INSERT INTO effects SELECT 'feed', $1::jsonb ->> 'id', ($1::jsonb ->> 'cents')::int`, string(msg.Payload))
		return err
	}

	router := message.NewDefaultRouter(nil)
	router.AddMiddleware(middleware.Recoverer, must(middleware.PoisonQueue(publisher, topic+"_poison")), middleware.CorrelationID)
	router.AddHandler("count", topic, s.Subscriber("count", subscriber("count")), topic+"_events", s.Publisher(), count).
		AddMiddleware(s.Middleware("count", consumer.MessageUUID()))
	router.AddConsumerHandler("feed", topic, s.Subscriber("feed", subscriber("feed")), show).
		AddMiddleware(s.Middleware("feed", consumer.PayloadHash()))
	s.Configure(func(c *oncebox.Settings) { c.Unordered = true })
	s.Route(router)
	check(s.Run(ctx))
}
