// Package brokenshop runs a small shop with the failures that the console shows, for its tests and the demo. The
// consumers, relay and saga runner are real; the broker is in memory, and the provider is a fake.
package brokenshop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store/postgres"
)

// Config sets the number of failures. The zero value works.
type Config struct {
	// Letters is how many orders billing dead-letters. Defaults to 3.
	Letters int
	// Unknown is how many charges lose their answer, Sagas how many sagas are parked, and Refunds how many messages
	// the broker refuses, each with one behind it. Each defaults to 1.
	Unknown, Sagas, Refunds int
	// Suffix is appended to the names of consumers, topics and sagas, to errors, and to the address. Defaults to none.
	Suffix string
}

// Address is sample personal data. It appears in every payload, and in metadata, saga data and errors.
const Address = "12 Harbour Lane"

// Shop is the running shop after the failures. All causes are fixed, except that of shipping's one dead letter.
type Shop struct {
	// Keyers are those of its consumers.
	Keyers map[string]consumer.Keyer
	// Stripe records the charges, by order.
	Stripe *fakeprovider.Server
	// Billed counts invoices, Refunded the refunds that were published, and Confirmed the sagas that completed.
	Billed, Refunded, Confirmed atomic.Int64

	store     *postgres.Store
	config    Config
	broker    *gochannel.GoChannel
	fixed     atomic.Bool
	stops     []func()
	stopRelay func()
}

var quiet = slog.New(slog.DiscardHandler)

// Open causes the failures in an empty store, and returns once they are stored. The shop runs until Close.
func Open(ctx context.Context, st *postgres.Store, config Config) (s *Shop, err error) {
	config.Letters, config.Unknown = cmp.Or(config.Letters, 3), cmp.Or(config.Unknown, 1)
	config.Sagas, config.Refunds = cmp.Or(config.Sagas, 1), cmp.Or(config.Refunds, 1)
	s = &Shop{
		Keyers: make(map[string]consumer.Keyer), store: st, config: config,
		broker: gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, nil),
	}
	if s.Stripe, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{}); err != nil {
		return nil, err
	}
	for _, act := range []func(context.Context) error{s.consume, s.StartRelay, s.sell, s.checkOut} {
		if err := act(ctx); err != nil {
			s.Close()
			return nil, fmt.Errorf("play a bad night: %w", err)
		}
	}
	s.fixed.Store(true)
	return s, nil
}

// Close stops all that runs.
func (s *Shop) Close() {
	for i := range s.stops {
		s.stops[len(s.stops)-1-i]()
	}
	s.Stripe.Close()
}

// start runs a part of the shop until it is stopped.
func (s *Shop) start(ctx context.Context, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			slog.Error("a part of the shop has ended", "error", err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	s.stops = append(s.stops, stop)
	return stop
}

// Send delivers a message about an order to orders, renewals or returns, and waits until it is acked.
func (s *Shop) Send(topic, order string, cents int) error {
	address := Address + s.config.Suffix
	msg := message.NewMessage(dedup.RandomMessageID(), fmt.Appendf(nil, `{"order": %q, "cents": %d, "address": %q}`, order, cents, address))
	msg.Metadata = message.Metadata{"order_id": order, "address": address}
	return s.broker.Publish(topic+s.config.Suffix, msg)
}

// sell sends the night's messages.
func (s *Shop) sell(ctx context.Context) (err error) {
	for i := range s.config.Letters {
		err = errors.Join(err, s.Send("orders", fmt.Sprint("order-", i+1), 1999))
	}
	for i := range s.config.Unknown {
		order := fmt.Sprint("renewal-", i+1)
		s.Stripe.Plan(order, fakeprovider.BadGateway)
		err = errors.Join(err, s.Send("renewals", order, 900))
	}
	for i := range s.config.Refunds {
		err = errors.Join(err, s.Send("returns", fmt.Sprint("return-", i+1), 500))
	}
	if err = errors.Join(err, s.Send("renewals", halfDone, 900), s.Send("returns", "return-1", 700)); err != nil {
		return err
	}
	return await.Until(ctx, pause, func() (bool, error) {
		state, err := s.store.State(ctx)
		return state.Dead == int64(s.config.Refunds) && state.Parked == state.Dead, err
	})
}

// fault returns a permanent error until the causes are fixed.
func (s *Shop) fault(format string, args ...any) error {
	if s.fixed.Load() {
		return nil
	}
	return dedup.Permanent(errors.New(fmt.Sprintf(format, args...) + s.config.Suffix))
}

// pause is the time between two looks at a fact.
const pause = 10 * time.Millisecond
