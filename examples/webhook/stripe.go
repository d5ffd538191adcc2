package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/examples/internal/shop"
)

// secret is the endpoint's signing secret from Stripe. Keep yours out of the code.
const secret = "whsec_example"

// event is what Stripe sends about the payment with a number.
const event = `{"id": "evt_%[1]d", "type": "payment_intent.succeeded",
	"data": {"object": {"id": "pi_%[1]d", "amount": 1200, "metadata": {"order_id": "order-%[1]d"}}}}`

// stripe plays the sender: it signs as Stripe does, and counts the answers.
type stripe struct{ events, delivered, refused int }

// send waits for the endpoint, and delivers the events of the payments and a forged one.
func (s *stripe) send(ctx context.Context, address string, payments []int) error {
	err := shop.Until(ctx, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		return err
	}
	url := "http://" + address + "/webhooks/stripe"
	for _, payment := range payments {
		s.events = max(s.events, payment)
		if err := s.deliver(ctx, url, payment, secret); err != nil {
			return err
		}
	}
	return s.deliver(ctx, url, 1000, "whsec_of_someone_else")
}

func (s *stripe) deliver(ctx context.Context, url string, payment int, secret string) error {
	body := fmt.Sprintf(event, payment)
	at := time.Now().Unix()
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "%d.%s", at, body)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", at, mac.Sum(nil)))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		s.delivered++
	case http.StatusUnauthorized:
		s.refused++
	default:
		return fmt.Errorf("deliver payment %d: %s", payment, response.Status)
	}
	return nil
}
