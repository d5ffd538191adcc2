// Command checkout runs a saga across three services, which are killed repeatedly. Every customer who is charged gets the order or
// a refund. Start with shop.go, which defines the saga.
package main

import (
	"context"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/examples/internal/simulation"
	"github.com/oncebox/oncebox/store/postgres"
)

// place has the addresses and the names of this run.
type place = simulation.Place

func main() {
	simulation.Main(simulation.Shop{
		Services: map[string]func(context.Context, place) error{
			"shop":     running("shop", func(s *oncebox.Service[pgx.Tx], at place) error { addShop(s, at); return nil }),
			"depot":    running("depot", func(s *oncebox.Service[pgx.Tx], at place) error { addDepot(s, at); return nil }),
			"payments": running("payments", addPayments),
		},
		Open: func(ctx context.Context, at place) (func(context.Context, simulation.Order) error, error) {
			s, err := newService(ctx, at, "shop")
			if err != nil {
				return nil, err
			}
			checkout := addShop(s, at)
			return func(ctx context.Context, sent simulation.Order) error {
				o := Order{ID: sent.ID, Item: sent.Item, Pieces: sent.Pieces, Cents: sent.Cents, City: sent.City, ClosedUntil: time.Now().Add(sent.Late)}
				_, err := checkout.Start(ctx, keyOf(o), o)
				return err
			}, nil
		},
	})
}

func running(name string, add func(*oncebox.Service[pgx.Tx], place) error) func(context.Context, place) error {
	return func(ctx context.Context, at place) error {
		s, err := newService(ctx, at, name)
		if err == nil {
			err = add(s, at)
		}
		if err != nil {
			return err
		}
		return s.Run(ctx)
	}
}

// lease is short, because the example keeps killing its processes. The defaults suit production.
const lease = 2 * time.Second

// newService returns a service on a database of its own.
func newService(ctx context.Context, at place, name string) (*oncebox.Service[pgx.Tx], error) {
	pool, err := at.Pool(ctx, name)
	if err != nil {
		return nil, err
	}
	config := oncebox.Config{Broker: brokerOf(at), Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))}
	config.Sagas.Lease, config.Relay.LeaseFor = lease, lease
	return oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: at.Name(name)}), config), nil
}

func brokerOf(at place) broker.Broker {
	if at.Broker == "rabbitmq" {
		return amqp.Broker{URL: os.Getenv("ONCEBOX_AMQP_URL"), Create: true}
	}
	through := nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}
	through.Subscriber.AckWait = lease
	return through
}
