package openshop

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
)

// OrderPlaced is what a customer sends.
type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"`
	Street  string `json:"street"`
}

// Invoiced is published for each order that is billed.
type Invoiced struct {
	OrderID string `json:"order_id" once:"key,order"`
	Cents   int64  `json:"cents" once:"same"`
	Street  string `json:"street"`
}

// The streets that cause trouble. The carrier never serves the island.
const (
	unknownStreet = "12 Harbour Lane"
	longStreet    = "1 Long Way Round the Old Mill"
	islandStreet  = "3 Island Road"
)

// wantsReceipt is the order whose receipt the broker refuses at first.
const wantsReceipt = "12"

// reportAt is the time of day of the report, in UTC.
const reportAt = 2*time.Hour + 30*time.Minute

func (s *Shop) wire() error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	checkout := oncebox.AddSaga(s.service, saga.Definition[OrderPlaced]{Name: "checkout", Steps: []saga.Step[OrderPlaced]{
		{Name: "reserve", Do: oncebox.Step(s.service, func(context.Context, pgx.Tx, *OrderPlaced) error { return nil }), Pivot: true},
		{Name: "label", Do: oncebox.Step(s.service, s.label)},
	}})
	oncebox.Handle(s.service, "billing", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		if o.Street == unknownStreet && !s.fixed.Load() {
			return dedup.Permanent(fmt.Errorf("address %q is not valid", o.Street))
		}
		if _, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.OrderID}, o); err != nil {
			return err
		}
		if o.OrderID == wantsReceipt {
			if err := oncebox.Publish(ctx, "receipts", Invoiced(o)); err != nil {
				return err
			}
		}
		return oncebox.Publish(ctx, "invoices", Invoiced(o))
	})
	oncebox.HandleLeased(s.service, "payments", "invoices", consumer.Manual(), s.charge(&http.Client{Transport: transport}), nil)
	oncebox.Handle(s.service, "shipping", "invoices", ship)
	nothing := func(context.Context, pgx.Tx, time.Time) error { return nil }
	oncebox.AddJob(s.service, jobs.Config{Name: "daily-report", Cron: "30 2 * * *", Zone: "UTC"}, nothing)
	oncebox.AddJob(s.service, jobs.Config{Name: "expire-carts", Every: time.Minute}, nothing)
	return nil
}

func (s *Shop) label(_ context.Context, _ pgx.Tx, o *OrderPlaced) error {
	if o.Street == longStreet && !s.fixed.Load() {
		return dedup.Permanent(fmt.Errorf("no label can be printed for %q", o.Street))
	}
	return nil
}

func ship(_ context.Context, _ pgx.Tx, o Invoiced) error {
	if o.Street == islandStreet {
		return dedup.RetryAfter(errors.New("the carrier has no tour to that place today"), 20*time.Minute)
	}
	return nil
}

func (s *Shop) charge(stripe *http.Client) func(context.Context, Invoiced) (struct{}, error) {
	return func(ctx context.Context, o Invoiced) (none struct{}, _ error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.stripe.URL+"/v1/charges", strings.NewReader(fmt.Sprintf("intent=%s&amount=%d&currency=eur", o.OrderID, o.Cents)))
		if err != nil {
			return none, err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := stripe.Do(request)
		if err != nil {
			return none, provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		if answer.StatusCode >= http.StatusMultipleChoices {
			return none, provider.Mark(ctx, fmt.Errorf("stripe answered %s", answer.Status))
		}
		return none, nil
	}
}
