package kafka_test

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/store/memory"
)

// A whole program, with Postgres and an outbox, is in the folder examples/kafka.
func ExampleNewSubscriber() {
	brokers := strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")
	sub, err := kafka.NewSubscriber(kafka.Config{Brokers: brokers, Group: "billing"})
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddConsumerHandler("billing", "orders", sub, func(msg *message.Message) error {
		_, err := fmt.Println("bill", msg.Metadata.Get("order_id"))
		return err
	}).AddMiddleware(billing.Middleware)
	if err := router.Run(context.Background()); err != nil { // until it is closed
		panic(err)
	}
}

// Payments of different accounts run at once, and one that fails waits in the store with the later ones of its account.
func ExampleConfig_concurrency() {
	brokers := strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")
	sub, err := kafka.NewSubscriber(kafka.Config{Brokers: brokers, Group: "payments", Concurrency: 64})
	if err != nil {
		panic(err)
	}
	payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.Metadata("payment_id")}, Recovery: consumer.Manual(),
	})
	if err != nil {
		panic(err)
	}
	deferring, err := payments.Defer(sub, consumer.DeferConfig{OnDead: consumer.HoldKey})
	if err != nil {
		panic(err)
	}
	pay := func(msg *message.Message) error {
		_, err := fmt.Println("pay", msg.Metadata.Get("payment_id"))
		return err
	}
	router := message.NewDefaultRouter(watermill.NewSlogLogger(nil))
	router.AddConsumerHandler("payments", "orders", deferring, pay).AddMiddleware(payments.Middleware)
	if err := router.Run(context.Background()); err != nil {
		panic(err)
	}
}
