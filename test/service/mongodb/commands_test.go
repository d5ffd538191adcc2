package mongodb_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/mongodb"
)

type (
	Reserve Order
	Release Order
	Charge  Order
	Refund  Order
	Cleared Order
)

func TestSaga_SendsCommandsWaitsForAnEventAndTurnsBack(t *testing.T) {
	t.Parallel()
	st := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{})
	require.NoError(t, st.Prepare(t.Context()))
	s := &shop{t: t, db: st.Database(), topic: "orders" + rand.Text()}
	s.Service = oncebox.New(oncebox.On(st), oncebox.Config{Broker: nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}, Logger: slog.New(slog.DiscardHandler)})
	depot, till, news := s.topic+"-depot", s.topic+"-till", s.topic+"-news"
	note := func(what string) saga.Action[Order] {
		return oncebox.Step(s.Service, func(ctx context.Context, _ *mongo.Database, o *Order) error { return s.book(ctx, what, *o) })
	}
	keyOf := func(id string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: id} }
	checkout := oncebox.AddSaga(s.Service, saga.Definition[Order]{Name: "checkout", RolledBack: note("rejected"), Steps: []saga.Step[Order]{{
		Name:       "reserve",
		Do:         oncebox.Send(s.Service, depot, func(o *Order) Reserve { return Reserve(*o) }),
		Compensate: oncebox.Send(s.Service, depot, func(o *Order) Release { return Release(*o) }),
	}, {
		Name:       "charge",
		Do:         oncebox.Send(s.Service, till, func(o *Order) Charge { return Charge(*o) }),
		Compensate: oncebox.Send(s.Service, till, func(o *Order) Refund { return Refund(*o) }),
	}, {
		Name: "cleared", Timeout: time.Hour,
		Do: oncebox.Await(s.Service, "clearing", news, func(e Cleared) dedup.Key { return keyOf(e.ID) }, func(_ *Order, e Cleared) error { return refuse(e.ID, "bounced") }),
	}, {
		Name: "confirm", Do: note("confirmed"),
	}}})
	s.SagaAnswers("answering", s.topic+"-answers")
	oncebox.Handle(s.Service, "selling", s.topic, func(ctx context.Context, _ *mongo.Database, o Order) error {
		if _, err := checkout.Start(ctx, keyOf(o.ID), o); err != nil || o.ID == "rare" || o.ID == "declined" {
			return err
		}
		return oncebox.Publish(ctx, news, Cleared(o))
	})
	oncebox.HandleCommand(s.Service, "stock", depot, func(ctx context.Context, _ *mongo.Database, r Reserve) (string, error) {
		return "A7", errors.Join(s.book(ctx, "reserved", Order(r)), refuse(r.ID, "rare"))
	}, func(ctx context.Context, _ *mongo.Database, r Release, shelf string) error {
		return s.book(ctx, "released "+shelf, Order(r))
	})
	oncebox.HandleCommandLeased(s.Service, "till", till, consumer.Manual(),
		func(_ context.Context, c Charge) (*Order, error) {
			return &Order{Customer: "pay_1"}, refuse(c.ID, "declined")
		},
		func(ctx context.Context, _ *mongo.Database, c Charge, _ *Order) error {
			return s.book(ctx, "paid", Order(c))
		},
		func(_ context.Context, _ Refund, of *Order) (string, error) { return of.Customer, nil },
		func(ctx context.Context, _ *mongo.Database, r Refund, payment string) error {
			return s.book(ctx, "refunded "+payment, Order(r))
		})
	s.open()
	s.place(Order{ID: "good"}, Order{ID: "rare"}, Order{ID: "declined"}, Order{ID: "bounced"})
	s.await(nil,
		" good reserved", " good paid", " good confirmed", " rare rejected", " declined reserved", " declined released A7", " declined rejected",
		" bounced reserved", " bounced paid", " bounced refunded pay_1", " bounced released A7", " bounced rejected")
}

func refuse(id, refused string) error {
	if id == refused {
		return dedup.Permanent(errors.New("it is " + refused))
	}
	return nil
}

func TestAddJob_RollsAFailedRunBack(t *testing.T) {
	t.Parallel()
	st := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{})
	require.NoError(t, st.Prepare(t.Context()))
	s := &shop{t: t, db: st.Database()}
	s.Service = oncebox.New(oncebox.On(st), oncebox.Config{NoRelay: true, Logger: slog.New(slog.DiscardHandler)})
	oncebox.AddJob(s.Service, jobs.Config{Name: "counting", Every: time.Second}, func(ctx context.Context, _ *mongo.Database, _ time.Time) error {
		switch s.charges.Add(1) {
		case 1:
			return errors.Join(s.book(ctx, "first", Order{}), refuse("wrong", "wrong"))
		case 2:
			return s.book(ctx, "second", Order{})
		}
		return nil
	})
	s.open()
	s.await(nil, "  second")
}
