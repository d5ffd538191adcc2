// Command chosen is told when it starts how it is to be protected.
package main

import (
	"errors"
	"flag"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

const queue = "payments"

func subscribe(broker string) (message.Subscriber, error) {
	switch broker {
	case "kafka":
		return kafka.NewSubscriber(kafka.SubscriberConfig{}, nil)
	case "redis":
		return redisstream.NewSubscriber(redisstream.SubscriberConfig{}, nil)
	}
	return nil, errors.New("unknown broker")
}

func run(st *postgres.Store, router *message.Router) error {
	lease := flag.Duration("lease", 30*time.Second, "")
	var retention time.Duration
	flag.DurationVar(&retention, "retention", time.Hour, "")
	mode, recovery, key := dedup.Enforce, consumer.Manual(), consumer.Metadata("order_id")
	if os.Getenv("CAREFUL") == "" {
		mode, recovery, key = dedup.Observe, consumer.SafeToRepeat(time.Hour), consumer.MessageUUID()
	}
	config := consumer.LeasedConfig{
		Config:   consumer.Config{Name: queue, Key: key, Mode: mode, Retention: retention},
		Recovery: recovery, Lease: *lease,
	}
	if os.Getenv("SECRETIVE") != "" {
		config.Answers = consumer.AnswerConfig{Policy: consumer.KeepNothing}
	}
	return add(st, router, config)
}

func add(st *postgres.Store, router *message.Router, config consumer.LeasedConfig) error {
	from, err := subscribe(os.Getenv("BROKER"))
	if err != nil {
		return err
	}
	once, err := consumer.NewLeased(st, config)
	if err != nil {
		return err
	}
	router.AddConsumerHandler(os.Getenv("NAME"), os.Getenv("TOPIC"), from, pay).AddMiddleware(once.Middleware)
	return nil
}

func pay(*message.Message) error { return nil }

func main() {}
