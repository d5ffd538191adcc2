package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/examples/internal/simulation"
	"github.com/oncebox/oncebox/saga"
)

// Order is the saga's data.
type Order struct {
	ID, Item, City string
	Pieces, Cents  int
	Payment        string    // the provider's ID for the charge
	ClosedUntil    time.Time // see [Reserve]
}

// addShop adds the saga: reserve the stock, charge the card, wait for the provider's word, confirm the order; else refund and release.
func addShop(s *oncebox.Service[pgx.Tx], at place) *saga.Saga[Order] {
	s.SagaAnswers("answers", at.Name("answers"))
	oncebox.Describe(s, oncebox.Type[Paid]{Name: "charge.succeeded"})
	return oncebox.AddSaga(s, saga.Definition[Order]{
		Name: "checkout",
		// A repeated order has another ClosedUntil.
		Fingerprint: dedup.Schema{Fields: []dedup.Field{{Name: "Item"}, {Name: "City"}, {Name: "Pieces"}, {Name: "Cents"}}},
		Steps: []saga.Step[Order]{{
			Name: "reserve", Timeout: simulation.AnswerWithin,
			Do:         oncebox.Send(s, at.Name("depot"), func(o *Order) Reserve { return Reserve{o.ID, o.Item, o.Pieces, o.ClosedUntil} }),
			Compensate: oncebox.Send(s, at.Name("depot"), func(o *Order) Release { return Release{o.ID} }),
		}, {
			Name: "charge",
			Do: oncebox.Request(s, at.Name("till"), func(o *Order) Charge { return Charge{o.ID, o.Cents} },
				func(o *Order, made Payment) { o.Payment = made.ID }),
			Compensate: oncebox.Send(s, at.Name("till"), func(o *Order) Refund { return Refund{o.ID} }),
		}, {
			Name: "paid", Timeout: 10 * time.Second,
			Do: oncebox.Await[Order](s, "clearing", at.Name("provider"), func(e Paid) dedup.Key { return keyOf(Order{ID: e.Data.Object.Metadata.Intent}) }, nil),
		}, {
			Name: "confirm", Timeout: time.Second, Do: oncebox.Step(s, confirm),
		}},
	})
}

// keyOf identifies the intent: a repeated order joins the existing saga.
func keyOf(o Order) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: o.ID} }

// confirm writes the confirmation in the saga's transaction.
func confirm(ctx context.Context, tx pgx.Tx, o *Order) error {
	if o.City == simulation.Atlantis {
		return dedup.Permanent(errors.New("no courier goes to that city")) // so the saga compensates
	}
	_, err := tx.Exec(ctx, `INSERT INTO confirmed (order_id) VALUES ($1)`, o.ID)
	return err
}
