package main

import (
	"context"
	"net/http"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer/webhook"
)

// PaymentSucceeded is what the shop reads of Stripe's event. The key is the payment's ID and not the event's, because
// Stripe sometimes sends two events for one change.
type PaymentSucceeded struct {
	Data struct {
		Object struct {
			ID       string `json:"id" once:"key"`
			Amount   int64  `json:"amount" once:"same"`
			Metadata struct {
				OrderID string `json:"order_id" once:"same"`
			} `json:"metadata"`
		} `json:"object"`
	} `json:"data"`
}

// receive takes Stripe's events at an address until ctx ends. secret is the endpoint's signing secret.
func receive(ctx context.Context, db oncebox.Database[pgx.Tx], address, secret string) error {
	s := oncebox.New(db, oncebox.Config{Broker: sqlqueue.Broker{Create: true}, Migrate: true})

	mux := http.NewServeMux()
	mux.Handle("/webhooks/stripe", s.Webhook(webhook.Config{Name: "stripe", Topic: "payments", Sender: webhook.Stripe(secret)}))
	s.Serve(address, mux)

	oncebox.Describe(s, oncebox.Type[PaymentSucceeded]{Name: "payment_intent.succeeded"}) // as Stripe calls it
	oncebox.Handle(s, "billing", "payments", bill)
	return s.Run(ctx)
}

func bill(ctx context.Context, tx pgx.Tx, event PaymentSucceeded) error {
	order := event.Data.Object.Metadata.OrderID
	if order == "" {
		return nil // a payment of the account that is not the shop's
	}
	_, err := tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, order)
	return err
}
