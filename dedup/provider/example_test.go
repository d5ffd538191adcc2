package provider_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// In the handler of a leased consumer. Square wants the key in the body; it is the same on each run for an order.
func ExampleBegin() {
	pay(func(ctx context.Context) error {
		attempt, err := provider.Begin(ctx, provider.Square(), provider.AttemptConfig{
			Operation:  "create payment",
			Parameters: map[string]dedup.Value{"amount": dedup.Int(1200), "currency": dedup.String("EUR")},
		})
		if err != nil {
			return err
		}
		payment := map[string]any{"idempotency_key": attempt.Key()}
		fmt.Println(payment)                        // the call
		return attempt.End(ctx, provider.Completed) // or what Profile.Classify says of the answer
	})
	// Output: map[idempotency_key:e1e313c3-ac26-569f-b471-aca1f35f1eab]
}

// In the handler of a leased consumer. PayPal deduplicates a payout by a field of its body.
func ExampleReference() {
	pay(func(ctx context.Context) error {
		reference, err := provider.Reference(ctx)
		if err != nil {
			return err
		}
		payout := map[string]any{"sender_batch_header": map[string]string{"sender_batch_id": reference}}
		fmt.Println(payout)
		return nil
	})
	// Output: map[sender_batch_header:map[sender_batch_id:T81VAWZM9VJJ3AZKKDCN1R7F2G]]
}

// pay runs do as the handler of a leased consumer, for one order.
func pay(do func(ctx context.Context) error) {
	payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{ // postgres.New in earnest
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
	})
	if err != nil {
		panic(err)
	}
	order := consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "o1"}}
	_, err = payments.Do(context.Background(), order, func(ctx context.Context) (store.Answer, error) {
		return store.Answer{}, do(ctx)
	})
	if err != nil {
		panic(err)
	}
}

// Square does not publish how long it remembers a key. Ask Square and set the window.
func ExampleProfile() {
	square := provider.Square()
	square.Window, square.Margin = 24*time.Hour, time.Hour
	fmt.Println(square.Validate())
	// Output: <nil>
}

// A request made with the context of a leased consumer's handler has the same key on every try.
func ExampleNewTransport() {
	stripe := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		fmt.Println(req.Header.Get("Idempotency-Key"))
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer stripe.Close()

	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		panic(err)
	}
	client := &http.Client{Transport: transport} // pass it to the provider's SDK

	pay(func(ctx context.Context) error {
		for range 2 { // as if the SDK retried
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, stripe.URL+"/v1/charges", http.NoBody)
			if err != nil {
				return err
			}
			answer, err := client.Do(req)
			if err != nil {
				return provider.Mark(ctx, err)
			}
			if err := answer.Body.Close(); err != nil {
				return err
			}
		}
		return nil
	})
	// Output:
	// a4a7b3ef-3f01-5dd5-b059-79b690f1b8cb
	// a4a7b3ef-3f01-5dd5-b059-79b690f1b8cb
}
