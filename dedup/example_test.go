package dedup_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

// An error that no retry can fix. The message is acked, and kept as a dead letter.
func ExamplePermanent() {
	st := memory.New() // postgres.New in earnest
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	handle := billing.Middleware(func(*message.Message) ([]*message.Message, error) {
		return nil, dedup.Permanent(errors.New("there is no such account"))
	})
	order := message.NewMessage("", nil)
	order.Metadata.Set("order_id", "o1")
	_, err = handle(order)
	fmt.Println(err)
	letters, err := st.Letters(context.Background(), "billing", 10)
	if err != nil {
		panic(err)
	}
	fmt.Println(letters[0].Reason)
	// Output:
	// <nil>
	// there is no such account
}

// Two orders are the same when the fields of the schema are. It doesn't matter how they are written.
func ExampleSchema_FromJSON() {
	schema := dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "customer"}, {Name: "amount"}}}
	first, err := schema.FromJSON([]byte(`{"customer": "c1", "amount": 10}`))
	if err != nil {
		panic(err)
	}
	for _, order := range []string{
		`{"amount": 10.0, "customer": "c1", "sent": "again"}`,
		`{"customer": "c1", "amount": 99}`,
	} {
		other, err := schema.FromJSON([]byte(order))
		if err != nil {
			panic(err)
		}
		fmt.Println(other.Equal(first))
	}
	// Output:
	// true
	// false
}

// A redelivery has the same claim. Another consumer has its own.
func ExampleNewClaimID() {
	order := dedup.Key{Scope: dedup.Global, ID: "o1"}
	seen := make(map[dedup.ClaimID]bool)
	for _, name := range []string{"billing", "billing", "shipping"} {
		id, err := dedup.NewClaimID(name, order)
		if err != nil {
			panic(err)
		}
		fmt.Println(name, "duplicate:", seen[id])
		seen[id] = true
	}
	// Output:
	// billing duplicate: false
	// billing duplicate: true
	// shipping duplicate: false
}

// The claims of a consumer in observe mode never collide with real ones.
func ExampleNewShadowClaimID() {
	order := dedup.Key{Scope: dedup.Global, ID: "o1"}
	shadow, err := dedup.NewShadowClaimID("billing", order)
	if err != nil {
		panic(err)
	}
	claim, err := dedup.NewClaimID("billing", order)
	if err != nil {
		panic(err)
	}
	fmt.Println(shadow == claim)
	// Output: false
}

// Any process can compute an instance's id from the saga's name and the key that started it.
func ExampleNewSagaID() {
	id, err := dedup.NewSagaID("checkout", dedup.Key{Scope: dedup.Global, ID: "o1"})
	if err != nil {
		panic(err)
	}
	fmt.Println(id)
	// Output: f55476db-d7d6-d7f6-e1cf-98b125b9d299
}

// A handler that runs again sends its messages with the same ids, so receivers can deduplicate them.
func ExampleNewMessageID() {
	claim, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: "o1"})
	if err != nil {
		panic(err)
	}
	first := dedup.NewMessageID(claim, 0)
	fmt.Println("same id on the next run:", dedup.NewMessageID(claim, 0) == first)
	fmt.Println("same id for the next message:", dedup.NewMessageID(claim, 1) == first)
	// Output:
	// same id on the next run: true
	// same id for the next message: false
}
