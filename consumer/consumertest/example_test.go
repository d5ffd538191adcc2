package consumertest_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/memory"
)

// A process dies between its COMMIT and the ack, so the broker brings the message back.
func ExampleNew() {
	t := new(testing.T) // a test has its own

	st := memory.New() // or the store of consumertest.Postgres
	config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")}
	h := consumertest.New(t, st, config, func(msg *message.Message) error {
		tx, err := memory.TxFrom(msg.Context())
		if err != nil {
			return err
		}
		return tx.Append("invoices", "an invoice for "+msg.Metadata.Get("order_id"))
	})

	order := message.NewMessage("", nil)
	order.Metadata.Set("order_id", "o1")
	first := h.Deliver(order, consumertest.CrashAfterCommit)
	fmt.Println("crashed:", first.Crashed, "acked:", first.Acked)
	again := h.Deliver(order)
	fmt.Println("acked:", again.Acked, "runs of the handler:", again.Runs)
	invoices, _ := st.Value("invoices")
	fmt.Println(invoices)

	// Output:
	// crashed: true acked: false
	// acked: true runs of the handler: 0
	// an invoice for o1
}

// A process dies after sending an email. With consumer.Manual, the redelivery does not send it again.
func ExampleNewLeased() {
	t := new(testing.T) // a test has its own

	config := consumer.LeasedConfig{
		Config: consumer.Config{Name: "mail", Key: consumer.MessageUUID()}, Recovery: consumer.Manual(),
	}
	h := consumertest.NewLeased(t, memory.New(), config, nil, func(*message.Message) error {
		fmt.Println("email sent")
		return nil
	})

	order := message.NewMessage("o1", nil)
	fmt.Println(h.Deliver(order, consumertest.CrashBeforeCommit))
	fmt.Println(h.Deliver(order))

	// Output:
	// email sent
	// the process died
	// kept as a dead letter and acked
}

// The fake provider replays its response to a call with a known idempotency key.
func ExampleNewProvider() {
	t := new(testing.T) // a test has its own

	charged := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"id": "ch_1"}`) })
	stripe := consumertest.NewProvider(t, provider.StripeV1(), charged)
	client := &http.Client{Transport: stripe.Transport()} // sends every request to the fake

	for range 2 {
		request, err := http.NewRequest(http.MethodPost, "https://stripe.test/v1/charges", nil)
		if err != nil {
			panic(err)
		}
		request.Header.Set("Idempotency-Key", "k1")
		response, err := client.Do(request)
		if err != nil {
			panic(err)
		}
		_ = response.Body.Close()
	}
	fmt.Printf("%+v\n", stripe.Calls())
	// Output: [{Key:k1 Effect:true} {Key:k1 Effect:false}]
}
