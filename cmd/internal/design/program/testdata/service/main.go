// Command service has each part that can be added to a service.
package main

import (
	"context"
	"net/http"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/jackc/pgx/v5"
	"github.com/stripe/stripe-go/v84/paymentintent"

	"example.org/elsewhere/pb"
	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

type (
	Placed struct {
		ID    string `json:"order_id" once:"key"`
		Price struct {
			Cents int64 `json:"cents" once:"same"`
		} `json:"price"`
	}
	Cancelled struct {
		ID string `json:"order_id" once:"key,nofingerprint"`
	}
	Invoiced struct {
		Number  string `json:"number" once:"key"`
		Account string `json:"account" once:"order"`
	}
	Noted struct{ Text string }
)

func main() {
	s := oncebox.New(oncebox.Postgres(""), oncebox.Config{Broker: kafka.Broker{}})
	add(s)
	s.Configure(func(c *oncebox.Settings) { c.Horizon, c.HandlerTimeout = 10*24*time.Hour, time.Minute }, "payments")
	s.Configure(func(c *oncebox.Settings) { c.Key = consumer.Metadata("parcel_id") }, "parcels")
	s.Configure(pb.Tune, "tuned")
	oncebox.Describe(s, oncebox.Type[*pb.Shipped]{
		Key: (*pb.Shipped).GetId, Same: func(e *pb.Shipped) any { return []any{e.GetWeight()} },
	})
	events, _ := cqrs.NewEventProcessorWithConfig(nil, cqrs.EventProcessorConfig{OnHandle: s.Events()})
	_ = events.AddHandlers(cqrs.NewEventHandler("totals", func(ctx context.Context, _ *Cancelled) error {
		return postgres.Queue(ctx, `UPDATE total SET n = n - 1`)
	}))

	mux := http.NewServeMux()
	mux.Handle("POST /stripe", s.Webhook(webhook.Config{Name: "stripe", Topic: "events", Sender: webhook.Stripe("")}))
	mux.Handle("POST /orders", s.Guard(httpguard.Config{Name: "orders", Recovery: consumer.Manual()}, http.HandlerFunc(order)))
	s.Job(jobs.Config{Name: "nights", Recovery: jobs.Manual, Do: func(context.Context, time.Time) error { return nil }})
	s.SagaAnswers("answers", "answers")
	oncebox.AddSaga(s, saga.Definition[Placed]{Name: "sale", Steps: []saga.Step[Placed]{
		{Name: "pay", Do: saga.Leased(s.Performer("cards", consumer.Manual()), charge)},
	}})
	_ = s.Run(context.Background())
}

func add(s *oncebox.Service[pgx.Tx]) {
	oncebox.Handle(s, "billing", "orders", bill)
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ pgx.Tx, c Cancelled) error {
		return oncebox.Publish(ctx, "notes", Noted{c.ID})
	})
	oncebox.HandleLeased(s, "payments", "orders", consumer.SafeToRepeat(23*time.Hour), charge, book)
	oncebox.Handle(s, "tracking", "parcels", track)
	oncebox.Handle(s, "parcels", "parcels", track)
	oncebox.Handle(s, "tuned", "orders", func(context.Context, pgx.Tx, Placed) error { return nil })
}

func bill(ctx context.Context, tx pgx.Tx, o Placed) error {
	if err := insert(ctx, tx, o.ID); err != nil {
		return err
	}
	return oncebox.Publish(ctx, "invoices", Invoiced{Number: o.ID})
}

func insert(ctx context.Context, tx pgx.Tx, id string) error {
	_, err := tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, id)
	return err
}

func charge(context.Context, Placed) (string, error) {
	_, err := paymentintent.New(nil)
	return "", err
}

func book(ctx context.Context, tx pgx.Tx, o Placed, _ string) error {
	_, _ = tx.Exec(ctx, `INSERT INTO payment (order_id) VALUES ($1)`, o.ID)
	return oncebox.Publish(ctx, "paid", o)
}

func track(ctx context.Context, tx pgx.Tx, _ *pb.Shipped) error { return pb.Save(ctx, tx) }

func order(_ http.ResponseWriter, r *http.Request) {
	_ = postgres.Queue(r.Context(), `INSERT INTO basket (id) VALUES (1)`)
}
