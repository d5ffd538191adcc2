package consumer_test

import (
	"context"
	"fmt"
	"log"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

// A loop of any client passes each message to Deliver, and acks it after nil.
func ExampleConsumer_Deliver() {
	ctx, st := context.Background(), memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id")})
	if err != nil {
		log.Fatal(err)
	}
	payload, order := []byte(`{"order_id": "o1"}`), struct{ ID string }{"o1"}
	for range 2 {
		err := billing.Deliver(ctx, consumer.Delivery{Topic: "orders", Payload: payload}, func(ctx context.Context) error {
			fmt.Println("billed")
			return outbox.Append(ctx, st, outbox.Message{Topic: "invoices", Key: order.ID, Payload: payload})
		})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("acked")
	}
	// Output:
	// billed
	// acked
	// acked
}

// In observe mode a duplicate is only reported.
func ExampleConsumer_Deliver_observing() {
	st := memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id"), Mode: dedup.Observe})
	if err != nil {
		log.Fatal(err)
	}
	for range 2 {
		fmt.Println(billing.Deliver(context.Background(), consumer.Delivery{Topic: "orders", Payload: []byte(`{"order_id": "o1"}`)}, func(context.Context) error {
			fmt.Print("billed ")
			return nil
		}))
	}
	// Output:
	// billed <nil>
	// billed <nil>
}
