package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/examples/internal/simulation"
)

// Charge is the command to charge an order's card.
type Charge struct {
	OrderID string
	Cents   int
}

// Refund undoes a [Charge].
type Refund struct{ OrderID string }

// Payment is what the provider has made: a charge or a refund.
type Payment struct {
	ID string `json:"id"`
}

// Paid is the webhook by which the provider confirms a charge.
type Paid struct {
	ID   string `json:"id" once:"key"`
	Data struct {
		Object struct {
			Metadata struct {
				Intent string `json:"intent" once:"same"` // the order's ID
			} `json:"metadata"`
		} `json:"object"`
	} `json:"data"`
}

// addPayments adds the receiver of both commands, and the endpoint for the provider's webhooks.
func addPayments(s *oncebox.Service[pgx.Tx], at place) error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	c := card{&http.Client{Transport: transport}, at.Provider}
	// The provider recognises a repeated call for 24 hours.
	oncebox.HandleCommandLeased(s, "till", at.Name("till"), consumer.SafeToRepeat(23*time.Hour), c.charge, nil, c.refund, nil)
	s.Configure(func(c *oncebox.Settings) { c.Lease = lease }, "till")
	s.Serve(at.Webhooks, s.Webhook(webhook.Config{Name: "stripe", Topic: at.Name("provider"), Sender: webhook.Stripe(simulation.Secret)}))
	return nil
}

// card is a client of the payment provider. In production, use the provider's SDK on the same http.Client.
type card struct {
	client *http.Client
	url    string
}

// charge charges the card. A decline is permanent, so the saga gets a refusal.
func (c card) charge(ctx context.Context, order Charge) (Payment, error) {
	return c.post(ctx, "/v1/charges", url.Values{"amount": {strconv.Itoa(order.Cents)}, "metadata[intent]": {order.OrderID}})
}

// refund refunds the payment that charge has returned.
func (c card) refund(ctx context.Context, order Refund, of Payment) (Payment, error) {
	return c.post(ctx, "/v1/refunds", url.Values{"charge": {of.ID}, "metadata[intent]": {simulation.RefundOf(order.OrderID)}})
}

func (c card) post(ctx context.Context, path string, form url.Values) (made Payment, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+path, strings.NewReader(form.Encode()))
	if err != nil {
		return made, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := c.client.Do(request)
	if err != nil {
		return made, provider.Mark(ctx, err)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return made, provider.Mark(ctx, fmt.Errorf("the provider answers %s", answer.Status))
	}
	err = json.NewDecoder(answer.Body).Decode(&made)
	return made, err
}
