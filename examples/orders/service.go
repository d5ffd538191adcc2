package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
)

// serve is a worker of the column of oncebox. The claim, the invoice and the event commit together. Tx is pgx.Tx
// or *mongo.Database.
func serve[Tx any](ctx context.Context, told assignment, db oncebox.Database[Tx], ledgerIn func(Tx) ledger, b biller) error {
	broker, billing := serviceBrokers[told.Settings.Broker](told)
	s := oncebox.New(db, oncebox.Config{Broker: broker, NoRelay: true, NoSweeper: true})
	if told.Settings.Store == storeSharded { // the claim and the event go to the shard of the account
		oncebox.Describe(s, oncebox.Type[OrderPlaced]{Tenant: func(o OrderPlaced) string { return tenantOf(o.Account) }})
	}
	var seen sync.Map // after a write conflict on MongoDB, the handler runs again for the same delivery
	oncebox.Handle(s, billing, told.Orders, func(ctx context.Context, tx Tx, o OrderPlaced) error {
		if _, again := seen.LoadOrStore(oncebox.MessageFrom(ctx), true); !again || !told.Settings.onMongoDB() {
			fmt.Println(saidDelivered)
		}
		issued, err := b.bill(ctx, ledgerIn(tx), o)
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
func relay[Tx any](ctx context.Context, told assignment, db oncebox.Database[Tx]) error {
	broker, _ := serviceBrokers[told.Settings.Broker](told)
	return oncebox.New(db, oncebox.Config{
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
