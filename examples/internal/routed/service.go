package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/examples/internal/simulation"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// The topics between the services.
const (
	reserve = "reserve"
	release = "release"
	answers = "answers"
)

var topics = []string{reserve, release, answers}

// These durations are short because the example keeps killing its processes. The defaults suit production.
const (
	lease       = 2 * time.Second // on work in flight
	concurrency = 4
)

// service is what each service has: a database of its own, and the broker between them.
type service struct {
	simulation.Place
	store  *postgres.Store
	broker brokers.Broker
	router *message.Router
}

func openService(ctx context.Context, p simulation.Place, name string) (*service, error) {
	pool, err := p.Pool(ctx, name)
	if err != nil {
		return nil, err
	}
	s := &service{Place: p, router: message.NewDefaultRouter(watermill.NopLogger{})} // use yours
	if s.store, err = postgres.New(pool, postgres.Config{Schema: p.Name(name)}); err != nil {
		return nil, err
	}
	s.broker, err = brokers.Open(ctx, p.Broker, brokers.Environment())
	return s, err
}

func (s *service) subscribe(topic string) (message.Subscriber, error) {
	return s.broker.Subscriber(s.Name(topic), brokers.Reading{Concurrency: concurrency, Back: lease, NackDelay: 100 * time.Millisecond})
}

// run runs the router, the relay and the functions in more, until the process ends.
func (s *service) run(ctx context.Context, more ...func(context.Context) error) error {
	to, closeSink, err := s.broker.Sink(ctx)
	if err != nil {
		return fmt.Errorf("open sink: %w", err)
	}
	defer closeSink()
	relay, err := outbox.NewRelay(s.store, to, outbox.RelayConfig{LeaseFor: time.Second, PollMax: 50 * time.Millisecond})
	if err != nil {
		return err
	}
	return relay.RunAround(ctx, func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		for _, loop := range append(more, s.router.Run) {
			g.Go(func() error { return loop(ctx) })
		}
		return g.Wait()
	})
}
