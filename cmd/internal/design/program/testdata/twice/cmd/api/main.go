// Command api bills what it is asked for.
package main

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"example.com/twice/internal/asked"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

type order struct{ ID string }

func run(st *postgres.Store, router *message.Router, from message.Subscriber) error {
	asked.Add(router, from)
	billing, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: "billing", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
	})
	if err != nil {
		return err
	}
	// A handler that has only its name in common with the other program's consumer.
	router.AddConsumerHandler("letters", "letters", from, write)
	_, err = saga.New(st, saga.Definition[order]{Name: "sale", Steps: []saga.Step[order]{{Name: "bill", Do: saga.Leased(billing, nil)}}})
	return err
}

// write writes a letter.
func write(*message.Message) error { return nil }

func main() {}
