// This command invoices the orders of a topic, with a router of Watermill and a repository of sqlc on lib/pq.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	_ "github.com/lib/pq"

	"github.com/oncebox/oncebox/test/libraries/databases/existing/invoices/books"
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
	ctx, topic := context.Background(), os.Getenv("TOPIC")
	db := must(sql.Open("postgres", os.Getenv("DATABASE_URL")))
	repository := books.Repository{DB: db}

	config := kafka.DefaultSaramaSubscriberConfig()
	config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = sarama.OffsetOldest, 6*time.Second, time.Second
	sub := must(kafka.NewSubscriber(kafka.SubscriberConfig{
		Brokers: []string{os.Getenv("ONCEBOX_KAFKA_BROKERS")}, ConsumerGroup: "billing-" + topic, OverwriteSaramaConfig: config, Unmarshaler: kafka.DefaultMarshaler{},
	}, nil))
	router := message.NewDefaultRouter(nil)
	router.AddConsumerHandler("billing", topic, sub, func(m *message.Message) error {
		var order struct {
			ID    string
			Cents int64
		}
		if err := json.Unmarshal(m.Payload, &order); err != nil {
			return err
		}
		return repository.Invoice(m.Context(), order.ID, order.Cents)
	})
	check(router.Run(ctx))
}
