package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// serve is a worker of the column of oncebox. The claim, the invoice and the event commit together.
func serve(ctx context.Context, told assignment, pool *pgxpool.Pool, b biller) error {
	broker, billing := serviceBroker(told)
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: told.Schema}), oncebox.Config{Broker: broker, NoRelay: true, NoSweeper: true})
	oncebox.Handle(s, billing, told.Orders, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		fmt.Println(saidDelivered)
		issued, err := b.bill(ctx, tx, o)
		if err != nil {
			return err
		}
		return oncebox.Publish(ctx, told.Events, issued)
	})
	s.Configure(func(c *oncebox.Settings) {
		c.BusyHold, c.NackDelay, c.OnEvent = time.Second, nackDelay, tallyStopped
		c.Horizon = 14 * 24 * time.Hour // most of the demo's topics have no time limit
		// Workers die so often here that a slow order would look like the cause. A deferred one that was running at a death
		// waits for HandlerTimeout.
		c.MaxAttempts, c.HandlerTimeout, c.Defer.PollEvery = 100, 5*time.Second, 200*time.Millisecond
	})
	return s.Run(ctx)
}

// relay is a service without handlers: it publishes what the workers have stored, and sweeps. A real service does that
// itself; the demo has separate processes, to kill them separately.
func relay(ctx context.Context, told assignment, pool *pgxpool.Pool) error {
	broker, _ := serviceBroker(told)
	return oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: told.Schema}), oncebox.Config{
		Broker: broker,
		// A lease of a second is too short for a real system; here relays die all the time.
		Relay: outbox.RelayConfig{LeaseFor: time.Second, PollMax: 50 * time.Millisecond},
	}).Run(ctx)
}

// tallyStopped reports the deliveries that did not reach the handler.
func tallyStopped(_ context.Context, event consumer.Event) {
	if event.Running == 0 {
		fmt.Println(saidDelivered)
	}
	if event.Kind == consumer.EventDuplicate {
		fmt.Println(saidBlocked)
	}
}
