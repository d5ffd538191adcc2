package memory_test

import (
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/memory"
)

// A handler is tested without a database. The order is delivered twice and billed once.
func ExampleNew() {
	st := memory.New()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	handle := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		tx, err := memory.TxFrom(msg.Context())
		if err != nil {
			return nil, err
		}
		return nil, tx.Append("invoices", msg.Metadata.Get("order_id"))
	})
	for range 2 {
		order := message.NewMessage("", nil)
		order.Metadata.Set("order_id", "o1")
		if _, err := handle(order); err != nil {
			panic(err)
		}
	}
	fmt.Println(st.Value("invoices"))
	// Output: o1 true
}
