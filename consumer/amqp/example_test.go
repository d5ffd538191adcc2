package amqp_test

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/store/memory"
)

// A whole program, with Postgres and an outbox, is in the folder examples/rabbitmq.
func ExampleNewSubscriber() {
	sub, err := amqp.NewSubscriber(amqp.Config{URL: os.Getenv("ONCEBOX_AMQP_URL"), Queue: "orders"})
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

// fromFile logs in with a password that an operator rotates.
type fromFile struct{ user, file string }

func (fromFile) Mechanism() string { return "PLAIN" }

// Response is called for each new connection.
func (f fromFile) Response() string {
	password, _ := os.ReadFile(f.file) // on error the login fails and is retried
	return (&amqp091.PlainAuth{Username: f.user, Password: strings.TrimSpace(string(password))}).Response()
}

// The sink of package outbox/sink/amqp takes the same Connection.
func ExampleConfig_password() {
	sub, err := amqp.NewSubscriber(amqp.Config{
		URL: "amqps://rabbitmq.example/shop", Queue: "orders",
		Connection: amqp091.Config{SASL: []amqp091.Authentication{fromFile{"billing", "/run/secrets/rabbitmq"}}},
	})
	if err != nil {
		panic(err)
	}
	defer sub.Close()
}
