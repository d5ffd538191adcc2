package main

import (
	"context"
	"errors"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// withTopic has a broker keep the turn's orders in a new topic, for as long as use runs.
func (t *turn) withTopic(ctx context.Context, name string, use func(broker brokers.Broker, topic string) error) (err error) {
	broker, err := brokers.Open(ctx, name, brokers.Environment())
	if err != nil {
		return err
	}
	defer broker.Close()
	topic := t.NewName()
	if err := broker.Make(ctx, topic); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, broker.Remove(context.WithoutCancel(ctx), topic)) }()
	const ordersInCall = 100
	err = forEach(ctx, 0, (t.total+ordersInCall-1)/ordersInCall, 8, func(ctx context.Context, call int) error {
		var orders []brokers.Message
		for number := call * ordersInCall; number < min((call+1)*ordersInCall, t.total); number++ {
			orders = append(orders, brokers.Message{Payload: orderJSON(number)})
		}
		return broker.Publish(ctx, topic, orders...)
	})
	if err != nil {
		return err
	}
	return use(broker, topic)
}

// serveTopic has a typed handler bill the turn's orders.
func (t *turn) serveTopic(ctx context.Context, config oncebox.Config, topic string) error {
	s := oncebox.New(oncebox.Postgres(t.dsn), config)
	oncebox.Handle(s, billing, topic, bill)
	s.Configure(func(c *oncebox.Settings) { c.OnEvent = t.addClaim })
	return t.auditInvoices(ctx, serve(ctx, s, t.awaitAll))
}
