// Command worker bills what a broker brings.
package main

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"example.com/twice/internal/brought"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

func run(st *postgres.Store, router *message.Router, from message.Subscriber) error {
	brought.Add(router, from)
	for _, name := range []string{"billing", "letters"} {
		once, err := consumer.New(st, consumer.Config{Name: name, Key: consumer.CloudEvent()})
		if err != nil {
			return err
		}
		router.AddConsumerHandler(name, name, from, handle).AddMiddleware(once.Middleware)
	}
	router.AddConsumerHandler("letters", "old-letters", from, handle)
	return nil
}

func handle(*message.Message) error { return nil }

func main() {}
