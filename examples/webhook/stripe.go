package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/examples/internal/shop"
)

// secret is the endpoint's signing secret from Stripe. Keep yours out of the code.
const secret = "whsec_example"

// stripe plays the sender: it signs as Stripe does, and reports most payments twice.
type stripe struct {
	events, delivered, refused int
	claimed, twice             chan struct{}
}

func newStripe() *stripe {
	const room = 1000
	return &stripe{claimed: make(chan struct{}, room), twice: make(chan struct{}, room)}
}

// noOrders prepares nothing: payments come once there is an endpoint.
func noOrders(context.Context, *shop.Books) error { return nil }

// billed counts the consumer's events.
func (s *stripe) billed(_ context.Context, event consumer.Event) {
	switch event.Kind {
	case consumer.EventClaimed:
		s.claimed <- struct{}{}
	case consumer.EventDuplicate: // it was in the outbox more than once
		s.twice <- struct{}{}
	}
}

// send delivers, has the endpoint restarted, delivers again, and waits until all is billed.
func (s *stripe) send(ctx context.Context, endpoint func() (http.Handler, error)) error {
	for _, payments := range [][]int{{1, 1, 2, 3, 3, 3, 4, 5, 5, 6, 7, 7, 8, 9}, {1, 5, 9, 10}} {
		handler, err := endpoint()
		if err != nil {
			return err
		}
		server := httptest.NewServer(handler)
		for _, payment := range payments {
			s.events = max(s.events, payment)
			if err := s.deliver(ctx, server.URL, payment, secret); err != nil {
				return err
			}
		}
		if err := s.deliver(ctx, server.URL, 1000, "whsec_of_someone_else"); err != nil {
			return err
		}
		server.Close()
	}
	for range s.events {
		select {
		case <-s.claimed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (s *stripe) deliver(ctx context.Context, url string, payment int, secret string) error {
	body := fmt.Sprintf(`{"id": "evt_%d", "type": "charge.succeeded"}`, payment)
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

// report prints the books, and the result.
func (s *stripe) report(pool *pgxpool.Pool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var invoices, billed int
	if err := pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT order_id) FROM invoice`).Scan(&invoices, &billed); err != nil {
		return fmt.Errorf("count invoices: %w", err)
	}
	fmt.Printf("%d events came %d times; %d invoices, for %d of them\n", s.events, s.delivered, invoices, billed)
	_, err := fmt.Printf("RESULT events=%d delivered=%d stored_twice=%d lost=%d refused=%d\n",
		s.events, s.delivered, len(s.twice), s.events-billed, s.refused)
	return err
}
