package consumer_test

import (
	"context"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

// A redelivered order has no further effect. A different order with the same key is dead-lettered.
func ExampleNew() {
	st := memory.New() // postgres.New in production
	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{
		Action: "bill", Fields: []dedup.Field{{Name: "customer"}, {Name: "amount"}},
	})
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.Metadata("order_id"), Fingerprint: sameOrder,
	})
	if err != nil {
		panic(err)
	}
	// With a router it is AddMiddleware(billing.Middleware).
	handle := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		fmt.Printf("billed %s\n", msg.Payload)
		return nil, nil
	})
	for _, order := range []string{
		`{"customer": "c1", "amount": 1}`, `{"customer": "c1", "amount": 1, "sent": "again"}`, `{"customer": "c1", "amount": 999}`,
	} {
		msg := message.NewMessage("", []byte(order))
		msg.Metadata.Set("order_id", "o1")
		_, err := handle(msg)
		fmt.Println("acked:", err == nil)
	}
	letters, err := st.Letters(context.Background(), "billing", 10)
	if err != nil {
		panic(err)
	}
	for _, letter := range letters {
		fmt.Printf("kept, since %s: %s\n", letter.Class, letter.Payload)
	}

	// Output:
	// billed {"customer": "c1", "amount": 1}
	// acked: true
	// acked: true
	// acked: true
	// kept, since key_reused: {"customer": "c1", "amount": 999}
}
