package layouts_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
)

// order has its key in a member that a CloudEvent has too.
type order struct {
	ID    string `json:"id" once:"key"`
	Cents int64  `json:"cents" once:"same"`
}

// Payloads of orders. The first release with a service takes the ID of the envelope, and later ones that of its data.
const (
	withTwoKeys = `{"specversion":"1.0","id":"evt-1","source":"/shop","type":"order","data":{"id":"17","cents":500}}`
	ordinary    = `{"id":"ordinary","cents":300}`
)

// service is a service with any type of transaction.
type service interface {
	Configure(edit func(*oncebox.Settings), names ...string)
	Run(ctx context.Context) error
}

func booking[Tx any](db oncebox.Database[Tx]) func(oncebox.Config, func(order)) service {
	return func(config oncebox.Config, book func(order)) service {
		s := oncebox.New(db, config)
		oncebox.Handle(s, "booking", "orders", func(_ context.Context, _ Tx, placed order) error { book(placed); return nil })
		return s
	}
}

// bookingUnderALease is for a store without transactions.
func bookingUnderALease[Tx any](db oncebox.Database[Tx]) func(oncebox.Config, func(order)) service {
	return func(config oncebox.Config, book func(order)) service {
		s := oncebox.New(db, config)
		oncebox.HandleLeased(s, "booking", "orders", consumer.SafeToRepeat(time.Hour), func(_ context.Context, placed order) (bool, error) {
			book(placed)
			return true, nil
		}, nil)
		return s
	}
}

// topic is a subscriber that delivers each payload until it is acked, and then calls drained.
type topic struct {
	payloads []string
	drained  func()
}

func (o topic) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	deliveries := make(chan *message.Message)
	go func() {
		defer close(deliveries)
		for left := o.payloads; len(left) > 0; {
			delivery := message.NewMessage(left[0], []byte(left[0]))
			delivery.SetContext(ctx)
			select {
			case deliveries <- delivery:
			case <-ctx.Done():
				return
			}
			select {
			case <-delivery.Acked():
				left = left[1:]
			case <-delivery.Nacked():
			case <-ctx.Done():
				return
			}
		}
		o.drained()
		<-ctx.Done()
	}()
	return deliveries, nil
}

func (topic) Close() error { return nil }

// serve runs a service until it has acked the payloads. It returns the IDs that its handler has got, and the error of Run.
func (p place) serve(t *testing.T, edit func(*oncebox.Settings), payloads ...string) (booked []string, _ error) {
	bounded, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ctx, stop := context.WithCancel(bounded)
	defer stop()
	orders := pubsub.Broker{Horizon: time.Hour, Subscriber: func(string) (message.Subscriber, error) { return topic{payloads, stop}, nil }}
	var mu sync.Mutex // guards booked
	s := p.service(oncebox.Config{Broker: orders, NoRelay: true, NoSweeper: true, NoSignals: true, NoMetrics: true, Logger: silent}, func(placed order) {
		mu.Lock()
		defer mu.Unlock()
		booked = append(booked, placed.ID)
	})
	s.Configure(edit)
	err := s.Run(ctx)
	require.NoError(t, bounded.Err(), "the service has neither acked its messages nor ended")
	return booked, err
}
