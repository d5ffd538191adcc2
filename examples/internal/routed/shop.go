package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/examples/internal/simulation"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// order is the saga's data.
type order struct {
	ID      string `json:"id"`
	Item    string `json:"item"`
	Pieces  int    `json:"pieces"`
	Cents   int    `json:"cents"`
	City    string `json:"city"`
	Payment string `json:"payment,omitempty"` // the provider's ID for the charge

	// Late delays the reservation, so that some are overtaken by their release.
	Late time.Duration `json:"late,omitempty"`
}

// newCheckout returns the saga: reserve the stock, charge the card, confirm the order; else refund
// and release.
func newCheckout(s *service) (*saga.Saga[order], error) {
	payments, card, err := newPayments(s)
	if err != nil {
		return nil, err
	}
	inventory := inventoryClient{s.Place}
	return saga.New(s.store, saga.Definition[order]{
		Name: "checkout",
		Steps: []saga.Step[order]{{
			Name:       "reserve", // a command to the inventory service
			Do:         saga.Command(inventory.reserve, nil),
			Compensate: saga.Command(inventory.release, nil),
			Timeout:    simulation.AnswerWithin,
		}, {
			Name:       "charge", // a call to the payment provider
			Do:         saga.Leased(payments, card.charge),
			Compensate: saga.Leased(payments, card.refund),
		}, {
			Name:    "confirm", // a write in the shop's own database
			Do:      saga.Local(confirm),
			Timeout: time.Second,
		}},
	})
}

// inventoryClient builds the shop's commands. They commit with the saga's state, through the outbox.
type inventoryClient struct{ simulation.Place }

func (i inventoryClient) reserve(_ context.Context, o *order) (outbox.Message, error) {
	payload, err := json.Marshal(o)
	return outbox.Message{Topic: i.Name(reserve), Payload: payload, Delay: o.Late}, err
}

func (i inventoryClient) release(_ context.Context, o *order) (outbox.Message, error) {
	return outbox.Message{Topic: i.Name(release), Payload: []byte(o.ID)}, nil
}

var errNoCourier = errors.New("no courier goes to that city")

// confirm writes the confirmation in the saga's transaction.
func confirm(ctx context.Context, o *order) error {
	if o.City == simulation.Atlantis {
		return dedup.Permanent(errNoCourier) // so the saga compensates
	}
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO confirmed (order_id) VALUES ($1)`, o.ID)
	return err
}

// runShop runs the sagas, and consumes the inventory's replies.
func runShop(ctx context.Context, s *service) error {
	checkout, err := newCheckout(s)
	if err != nil {
		return err
	}
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{Lease: lease, Concurrency: concurrency}, checkout)
	if err != nil {
		return err
	}
	answering, err := consumer.New(s.store, consumer.Config{Name: answers, Key: consumer.MessageUUID()})
	if err != nil {
		return err
	}
	sub, err := s.subscribe(answers)
	if err != nil {
		return err
	}
	s.router.AddConsumerHandler(answers, s.Name(answers), sub, runner.Answer).AddMiddleware(answering.Middleware)
	return s.run(ctx, runner.Run)
}
