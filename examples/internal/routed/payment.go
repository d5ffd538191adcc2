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

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/examples/internal/simulation"
)

// card is a client of the payment provider. In production, use the provider's SDK on the same http.Client.
type card struct {
	client *http.Client
	url    string
}

// newPayments returns the consumer that lets each call take effect once, and the client.
func newPayments(s *service) (*consumer.Leased, card, error) {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return nil, card{}, err
	}
	payments, err := consumer.NewLeased(s.store, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "payments", Key: consumer.NoMessages()}, // the saga has the keys
		Recovery: consumer.SafeToRepeat(23 * time.Hour),                         // the provider recognises a repeated call
		Lease:    lease,
	})
	return payments, card{&http.Client{Transport: transport}, s.Provider}, err
}

// charge charges the card. The payment ID is stored with the saga.
func (c card) charge(ctx context.Context, o *order) (err error) {
	o.Payment, err = c.post(ctx, "/v1/charges", url.Values{"amount": {strconv.Itoa(o.Cents)}, "metadata[intent]": {o.ID}})
	return err
}

// refund refunds the payment.
func (c card) refund(ctx context.Context, o *order) error {
	_, err := c.post(ctx, "/v1/refunds", url.Values{"charge": {o.Payment}, "metadata[intent]": {simulation.RefundOf(o.ID)}})
	return err
}

func (c card) post(ctx context.Context, path string, form url.Values) (id string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+path, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := c.client.Do(request)
	if err != nil {
		return "", provider.Mark(ctx, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return "", provider.Mark(ctx, fmt.Errorf("the provider answers %s", answer.Status)) // declined: permanent
	}
	var made struct {
		ID string `json:"id"`
	}
	return made.ID, json.NewDecoder(answer.Body).Decode(&made)
}
