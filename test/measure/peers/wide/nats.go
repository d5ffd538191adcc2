package main

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// onNATS has orders billed, and tallies both their invoices and their events. An order counts once the broker has its event.
func (t *turn) onNATS(ctx context.Context, billAll func(orders, events string) error) error {
	return t.withTopic(ctx, brokers.NATS, func(broker brokers.Broker, orders string) error {
		events := t.NewName()
		if err := broker.Make(ctx, events); err != nil {
			return err
		}
		defer broker.Remove(context.WithoutCancel(ctx), events)
		if err := t.auditInvoices(ctx, billAll(orders, events)); err != nil {
			return err
		}
		payloads, err := broker.Read(ctx, events)
		distinct := make(map[string]bool)
		for _, payload := range payloads {
			distinct[string(payload)] = true
		}
		t.tally(len(payloads), len(distinct))
		return err
	})
}

// plainNATS commits, publishes, waits for the broker's confirmation, and acks.
func plainNATS(workers int) way {
	return func(ctx context.Context, t *turn) error {
		conn, err := natsgo.Connect(brokers.Environment().NATS)
		if err != nil {
			return err
		}
		defer conn.Close()
		js, err := jetstream.New(conn)
		if err != nil {
			return err
		}
		return t.onNATS(ctx, func(orders, events string) error {
			durable, err := js.CreateConsumer(ctx, orders, jetstream.ConsumerConfig{Durable: billing, AckWait: patience})
			if err != nil {
				return err
			}
			deliveries := make(chan jetstream.Msg, t.total) // the durable's MaxAckPending bounds them
			consuming, err := durable.Consume(func(msg jetstream.Msg) { deliveries <- msg })
			if err != nil {
				return err
			}
			defer consuming.Stop()
			return forEach(ctx, 0, t.total, workers, func(ctx context.Context, _ int) error {
				select {
				case msg := <-deliveries:
					return t.billAndPublish(ctx, js, msg, events)
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		})
	}
}

func (t *turn) billAndPublish(ctx context.Context, js jetstream.JetStream, msg jetstream.Msg, events string) error {
	var placed order
	if err := json.Unmarshal(msg.Data(), &placed); err != nil {
		return err
	}
	if err := t.commitInvoice(ctx, placed); err != nil {
		return err
	}
	event, _ := json.Marshal(invoiced{placed.ID}) // a string never fails
	if _, err := js.Publish(ctx, events, event); err != nil {
		return err
	}
	t.add(1)
	return msg.Ack()
}

// serviceOnNATS runs the README's handler. A concurrency of zero is the default.
func serviceOnNATS(concurrency int) way {
	return func(ctx context.Context, t *turn) error {
		config := defaultsOn(nats.Broker{URL: brokers.Environment().NATS})
		config.Relay.OnEvent = func(_ context.Context, event outbox.Event) {
			if event.Kind == outbox.EventPublished {
				t.add(event.Count)
			}
		}
		return t.onNATS(ctx, func(orders, events string) error {
			s := oncebox.New(oncebox.Postgres(t.dsn), config)
			oncebox.Handle(s, billing, orders, func(ctx context.Context, tx pgx.Tx, placed order) error {
				if err := bill(ctx, tx, placed); err != nil {
					return err
				}
				return oncebox.Publish(ctx, events, invoiced{placed.ID})
			})
			s.Configure(func(c *oncebox.Settings) { c.Concurrency = concurrency })
			return serve(ctx, s, t.awaitAll)
		})
	}
}
