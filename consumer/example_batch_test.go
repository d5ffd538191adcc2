package consumer_test

import (
	"context"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/memory"
)

// A subscriber delivers three messages in one transaction. The handler does not receive the duplicate.
func ExampleNewBatch() {
	billing, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	if err != nil {
		panic(err)
	}
	handle := billing.HandleAll(func(_ context.Context, orders []*message.Message) error {
		fmt.Println("new orders:", len(orders))
		return nil
	})

	ctx := context.Background()
	batch := consumer.NewBatch(ctx, ctx.Done(), []*message.Message{
		message.NewMessage("o1", nil), message.NewMessage("o2", nil), message.NewMessage("o1", nil),
	})
	if err := handle(batch); err != nil {
		panic(err)
	}
	// Output: new orders: 2
}
