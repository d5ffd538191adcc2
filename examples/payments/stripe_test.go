package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/memory"
)

// orders are the shop's writes. Each commits with the record.
type orders struct {
	book, await func(order, payment string) func(context.Context) error
}

// payWithStripe is the handler for Stripe's own SDK.
func payWithStripe(client *stripe.Client, orders orders) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		ctx, order := msg.Context(), msg.Metadata.Get("order_id")
		reference, err := provider.Reference(ctx)
		if err != nil {
			return err
		}
		payment, err := client.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
			Amount: stripe.Int64(cents), Currency: stripe.String("eur"), PaymentMethod: stripe.String(msg.Metadata.Get("card")),
			Confirm: stripe.Bool(true), Metadata: map[string]string{"reference": reference},
		})
		if err != nil {
			return provider.Mark(ctx, err) // a declined card is 402, and permanent
		}
		switch payment.Status {
		case stripe.PaymentIntentStatusSucceeded:
			return consumer.Settle(ctx, orders.book(order, payment.ID))
		case stripe.PaymentIntentStatusRequiresPaymentMethod, stripe.PaymentIntentStatusCanceled:
			return dedup.Permanent(fmt.Errorf("payment has status %s", payment.Status))
		default: // requires_action, processing, requires_capture: not paid yet
			return consumer.Settle(ctx, orders.await(order, payment.ID))
		}
	}
}

func TestStripe_OnlyAPaymentThatHasSucceededIsBooked(t *testing.T) {
	t.Parallel()
	for status, want := range map[string]string{
		"succeeded":       "booked",
		"requires_action": "awaited", "processing": "awaited", "requires_capture": "awaited",
		"requires_payment_method": "", "canceled": "", "declined": "",
	} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			asked := make(chan struct{}, 2)
			mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				asked <- struct{}{}
				if status == "declined" {
					http.Error(w, `{"error": {"type": "card_error", "code": "card_declined"}}`, http.StatusPaymentRequired)
					return
				}
				fmt.Fprintf(w, `{"id": "pi_1", "object": "payment_intent", "status": %q}`, status)
			}))
			defer mock.Close()
			const key = "any"
			transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
			require.NoError(t, err)
			config := &stripe.BackendConfig{HTTPClient: &http.Client{Transport: transport}}
			config.URL, config.LeveledLogger = &mock.URL, &stripe.LeveledLogger{Level: stripe.LevelNull}
			client := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackendsWithConfig(config)))

			var written string
			write := func(what string) func(string, string) func(context.Context) error {
				return func(string, string) func(context.Context) error {
					return func(context.Context) error { written += what; return nil }
				}
			}
			payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
				Config:   consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), Logger: slog.New(slog.DiscardHandler)},
				Recovery: consumer.SafeToRepeat(23 * time.Hour),
			})
			require.NoError(t, err)
			pay := payWithStripe(client, orders{book: write("booked"), await: write("awaited")})
			handle := payments.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, pay(msg) })
			for range 2 {
				msg := message.NewMessage("1", nil)
				msg.Metadata = message.Metadata{"order_id": "order-1", "card": "pm_card_visa"}
				_, err := handle(msg)
				require.NoError(t, err)
			}
			require.Equal(t, want, written)
			require.Len(t, asked, 1)
		})
	}
}
