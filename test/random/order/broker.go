package main

import (
	"context"
	"fmt"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

// duplicateWindow is short, so that relays often take over later than that.
const duplicateWindow = 3 * time.Second

// arena is the broker that a run publishes to, and what was in its topic.
type arena struct {
	name, topic string
	server      *trouble.Broker
	published   []message
}

// with does something on a connection of its own.
func (a *arena) with(ctx context.Context, do func(context.Context, brokers.Broker) error) error {
	broker, err := brokers.Open(ctx, a.name, a.server.Owner)
	if err != nil {
		return err
	}
	defer broker.Close()
	return do(ctx, broker)
}

func (a *arena) make(ctx context.Context, broker brokers.Broker) error {
	err := broker.Make(ctx, a.topic)
	if err != nil || a.name != brokers.NATS {
		return err
	}
	conn, err := natsgo.Connect(a.server.Owner.NATS)
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	_, err = js.UpdateStream(ctx, jetstream.StreamConfig{Name: a.topic, Subjects: []string{a.topic}, Duplicates: duplicateWindow})
	return err
}

// makeAnew reads the topic, removes it and makes it again. Whoever does that while relays publish loses what they
// publish in between, and what the topic knew about ids.
func (a *arena) makeAnew(ctx context.Context) error {
	return a.with(ctx, func(ctx context.Context, broker brokers.Broker) error {
		if err := a.read(ctx); err != nil {
			return err
		}
		if err := broker.Remove(ctx, a.topic); err != nil {
			return fmt.Errorf("remove topic: %w", err)
		}
		return a.make(ctx, broker)
	})
}

// read adds what is in the topic to what was read before.
func (a *arena) read(ctx context.Context) error {
	payloads, err := a.server.Read(ctx, a.topic)
	if err != nil {
		return fmt.Errorf("read topic: %w", err)
	}
	for _, payload := range payloads {
		one, err := parseMessage(payload)
		if err != nil {
			return err
		}
		a.published = append(a.published, one)
	}
	return nil
}
