package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

// PaymentDue asks to charge a customer's saved card for an order. An order has one payment: to let the customer try
// another card after a decline, add the number of the try to the key.
type PaymentDue struct {
	OrderID       string `json:"order_id" once:"key"`
	Cents         int64  `json:"cents" once:"same"`
	Currency      string `json:"currency" once:"same"`
	Customer      string `json:"customer" once:"same"`
	PaymentMethod string `json:"payment_method" once:"same"`
}

// newStripe returns a client that sends the same idempotency key on every run of a handler. It refuses a POST without a
// handler's context, so use another client for the rest of the program. config may be empty.
func newStripe(key string, config *stripe.BackendConfig) (*stripe.Client, error) {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return nil, err
	}
	config.HTTPClient = &http.Client{Transport: transport}
	return stripe.NewClient(key, stripe.WithBackends(stripe.NewBackendsWithConfig(config))), nil
}

// addPayments makes the service pay the orders on the topic "payments_due".
func addPayments(s *oncebox.Service[pgx.Tx], client *stripe.Client) {
	recovery := consumer.SafeToRepeat(23 * time.Hour) // Stripe remembers a key for 24 hours
	oncebox.HandleLeased(s, "payments", "payments_due", recovery, till{client}.charge, book)
}

// till takes payments through Stripe.
type till struct{ client *stripe.Client }

// charge runs under a lease, with no transaction open. It may run again, so its parameters depend only on the message.
func (t till) charge(ctx context.Context, due PaymentDue) (*stripe.PaymentIntent, error) {
	reference, err := provider.Reference(ctx) // finds the payment in Stripe's dashboard and reports
	if err != nil {
		return nil, err
	}
	ctx = provider.WithAmount(ctx, due.Cents, due.Currency) // for oncebox reconcile; Stripe counts ISK, UGX and MGA otherwise
	payment, err := t.client.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
		Amount:        stripe.Int64(due.Cents),
		Currency:      stripe.String(due.Currency),
		Customer:      stripe.String(due.Customer),
		PaymentMethod: stripe.String(due.PaymentMethod),
		Confirm:       stripe.Bool(true),
		OffSession:    stripe.Bool(true),
		Metadata:      map[string]string{"order_id": due.OrderID, "reference": reference},
	})
	if err != nil {
		return nil, provider.Mark(ctx, withoutSecrets(err)) // a declined card is 402, and permanent
	}
	if payment.Status == stripe.PaymentIntentStatusRequiresPaymentMethod || payment.Status == stripe.PaymentIntentStatusCanceled {
		return nil, dedup.Permanent(fmt.Errorf("payment %s has status %s", payment.ID, payment.Status))
	}
	return payment, nil
}

// book runs in the transaction that records the call's success. It may also call oncebox.Publish.
func book(ctx context.Context, tx pgx.Tx, due PaymentDue, payment *stripe.PaymentIntent) error {
	if payment.Status != stripe.PaymentIntentStatusSucceeded { // requires_action, processing, requires_capture: not paid yet
		_, err := tx.Exec(ctx, `INSERT INTO awaited_payment (order_id, payment_id) VALUES ($1, $2)`, due.OrderID, payment.ID)
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, due.OrderID)
	return err
}

// withoutSecrets shortens an error of Stripe, because a handler's error is stored and logged. The SDK's text is the
// whole answer, with the payment's client secret and the customer's details.
func withoutSecrets(err error) error {
	if refusal, is := errors.AsType[*stripe.Error](err); is {
		return fmt.Errorf("stripe answers %d: type %q, code %q, decline code %q, request %q",
			refusal.HTTPStatusCode, refusal.Type, refusal.Code, refusal.DeclineCode, refusal.RequestID)
	}
	return err
}
