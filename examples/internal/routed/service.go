package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/migrations"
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
	lease        = 2 * time.Second // on work in flight
	answerWithin = 3 * time.Second // after that, the saga compensates
	concurrency  = 4
)

// place is the configuration that is passed to the services.
type place struct {
	Run      string // begins the names of schemas and topics, which are new each time
	Broker   string
	Provider string // the payment provider's URL
}

func (p place) topic(name string) string { return p.Run + "_" + name }

// service is what each service has: a database of its own, and the broker between them.
type service struct {
	place
	schema string
	pool   *pgxpool.Pool
	store  *postgres.Store
	broker brokers.Broker
	router *message.Router
}

func openService(ctx context.Context, p place, name string) (*service, error) {
	at := brokers.Environment()
	config, err := pgxpool.ParseConfig(at.Postgres)
	if err != nil {
		return nil, err
	}
	s := &service{place: p, schema: p.Run + "_" + name, router: message.NewDefaultRouter(watermill.NopLogger{})} // use yours
	config.ConnConfig.RuntimeParams["search_path"] = s.schema
	config.MaxConns = 3 * concurrency
	if s.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, err
	}
	if s.store, err = postgres.New(s.pool, postgres.Config{Schema: s.schema}); err != nil {
		return nil, err
	}
	s.broker, err = brokers.Open(ctx, p.Broker, at)
	return s, err
}

func (s *service) close() {
	s.broker.Close()
	s.pool.Close()
}

// migrate makes oncebox's tables, and those of the service.
func (s *service) migrate(ctx context.Context, tables string) error {
	return s.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		if err := migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: s.schema}); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, tables, pgx.QueryExecModeSimpleProtocol)
		return err
	})
}

func (s *service) subscribe(topic string) (message.Subscriber, error) {
	return s.broker.Subscriber(s.topic(topic), brokers.Reading{Concurrency: concurrency, Back: lease, NackDelay: 100 * time.Millisecond})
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
