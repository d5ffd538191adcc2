//go:build failpoint

package crash_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// purchase is the data of the saga under test.
type purchase struct {
	Order string
	// Paid is the latest payment's reference at the provider.
	Paid string
}

// An order whose name ends so can't be confirmed.
const cancelled = "/cancelled"

// Effects of the steps, each after the name of its order, and of what undoes them.
const (
	placed    = " placed"
	withdrawn = " withdrawn"
	reserved  = " reserved"
	released  = " released"
	charged   = " charged"
	refunded  = " refunded"
	confirmed = " confirmed"
)

func (s seller) payments() (*consumer.Leased, error) {
	return consumer.NewLeased(s.store, consumer.LeasedConfig{
		Config:   consumer.Config{Name: s.name("payments"), Key: consumer.NoMessages(), BusyHold: -1},
		Recovery: s.recovery(s.reconcilePayment),
	})
}

// checkout has a step of each kind with its way back.
func (s seller) checkout() (*saga.Saga[purchase], error) {
	payments, err := s.payments()
	if err != nil {
		return nil, err
	}
	return saga.New(s.store, saga.Definition[purchase]{
		Name: s.name("checkout"),
		Steps: []saga.Step[purchase]{
			{Name: "place", Do: saga.Local(s.notes(placed)), Compensate: saga.Local(s.notes(withdrawn))},
			{Name: "reserve", Do: saga.Command(sends("reserve"), nil), Compensate: saga.Command(sends("release"), nil)},
			{Name: "charge", Do: saga.Leased(payments, s.charge), Compensate: saga.Leased(payments, s.refund), Retry: saga.Retry{MaxAttempts: 2}},
			{Name: "confirm", Do: saga.Local(s.confirm)},
		},
	})
}

func (s seller) notes(effect string) func(context.Context, *purchase) error {
	return func(ctx context.Context, bought *purchase) error { return s.note(ctx, bought.Order+effect) }
}

func sends(topic string) func(context.Context, *purchase) (outbox.Message, error) {
	return func(_ context.Context, bought *purchase) (outbox.Message, error) {
		return outbox.Message{Topic: topic, Payload: []byte(bought.Order)}, nil
	}
}

func (s seller) charge(ctx context.Context, bought *purchase) (err error) {
	bought.Paid, err = s.post(ctx, s.client, bought.Order+charged)
	return err
}

func (s seller) refund(ctx context.Context, bought *purchase) (err error) {
	if bought.Paid == "" {
		panic("who refunds does not know the charge")
	}
	bought.Paid, err = s.post(ctx, s.client, bought.Order+refunded)
	return err
}

// reconcilePayment asks the provider for a charge or a refund.
func (s seller) reconcilePayment(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
	reference, err := s.find(ctx)
	switch {
	case err != nil:
		return consumer.Finding{}, err
	case reference == "":
		return consumer.NothingHappened("the provider has no payment"), nil
	}
	answer, err := json.Marshal(map[string]string{"Paid": reference}) // and no other field of a purchase
	return consumer.TookEffect(store.Answer{Body: answer}, "the provider has "+reference), err
}

func (s seller) confirm(ctx context.Context, bought *purchase) error {
	if strings.HasSuffix(bought.Order, cancelled) {
		return dedup.Permanent(errors.New("the customer has changed his mind"))
	}
	return s.note(ctx, bought.Order+confirmed)
}
