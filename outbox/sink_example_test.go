package outbox_test

import (
	"context"
	"log"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

type confirmAll struct{}

func (confirmAll) Publish(_ context.Context, page outbox.Page) []error {
	return make([]error, len(page.Messages))
}

// The smallest sink confirms every message and publishes none. It suits an outbox that Debezium reads.
func ExampleSink() {
	relay, err := outbox.NewRelay(memory.New(), confirmAll{}, outbox.RelayConfig{}) // postgres.New in production
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(relay.Run(context.Background()))
}
