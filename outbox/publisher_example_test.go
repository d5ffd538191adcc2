package outbox_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// A publisher stores messages in the handler's transaction, and fails without one.
func ExampleNewPublisher() {
	ctx, st := context.Background(), memory.New() // postgres.New in production
	publisher := outbox.NewPublisher(st)
	bill := func(ctx context.Context) error {
		return publisher.Publish("invoices", message.NewMessageWithContext(ctx, "", []byte("invoice of o1")))
	}

	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.NoMessages()})
	if err != nil {
		panic(err)
	}
	_, err = billing.Do(ctx, dedup.Key{Scope: dedup.Global, ID: "o1"}, bill)
	fmt.Println("stored in a handler:", err == nil)
	fmt.Println("refused outside:", errors.Is(bill(ctx), store.ErrNoTx))
	// Output:
	// stored in a handler: true
	// refused outside: true
}

// This publisher takes the ordering key from metadata that the messages already have.
func ExampleNewPublisherWith() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	st := memory.New() // postgres.New in production
	publisher := outbox.NewPublisherWith(st, outbox.Config{
		Key: func(_ string, msg *message.Message) string { return msg.Metadata.Get("account") },
	})
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.NoMessages()})
	if err != nil {
		panic(err)
	}
	_, err = billing.Do(ctx, dedup.Key{Scope: dedup.Global, ID: "o1"}, func(ctx context.Context) error {
		invoice := message.NewMessageWithContext(ctx, "", []byte("invoice of o1"))
		invoice.Metadata.Set("account", "account-7")
		return publisher.Publish("invoices", invoice)
	})
	if err != nil {
		panic(err)
	}

	broker := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	invoices, err := broker.Subscribe(ctx, "invoices")
	if err != nil {
		panic(err)
	}
	to, err := sink.New(broker, sink.Config{})
	if err != nil {
		panic(err)
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
	if err != nil {
		panic(err)
	}
	go func() {
		defer stop()
		invoice := <-invoices
		fmt.Println("ordering key:", invoice.Metadata.Get(sink.MetadataKey))
		invoice.Ack()
	}()
	if err := relay.Run(ctx); err != nil {
		panic(err)
	}
	// Output: ordering key: account-7
}
