// Package pubsub is for services whose broker has no package here. It makes any subscriber and publisher of Watermill the
// broker of a service. The relay publishes at least once. There are no batches.
//
// The subscriber must ack only what its handler has acked, redeliver the rest, and close its channel when its context
// ends. The publisher must wait for the broker's confirmation. A message's ordering key is in its metadata
// outbox.MetadataKey: on a broker with partitions, let the publisher's marshaler use it.
package pubsub

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/internal/wiring"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

// Broker is a pair of Watermill's subscriber and publisher.
type Broker struct {
	// Subscriber returns the subscriber of a consumer, in its group. The service closes it.
	// Required if the service has handlers.
	Subscriber func(group string) (message.Subscriber, error)
	// Publisher is what the relay publishes through. The service leaves it open. Required unless it runs no relay.
	Publisher message.Publisher
	// Horizon is the longest time after which the broker can deliver a message again, which Watermill can't ask. A
	// duplicate that comes after its claim was swept takes effect again, unless the consumer has a Stamp. Required
	// for consumers without a Horizon of their own.
	Horizon time.Duration
	// Sink holds the settings of publishing.
	Sink sink.Config
}

// Connect does nothing: Watermill's constructors connect. See [broker.Broker].
func (b Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	return &connection{config: b, logger: service.Logger, groups: make(map[string]message.Subscriber)}, nil
}

type connection struct {
	topics.Readers
	config Broker
	logger *slog.Logger
	groups map[string]message.Subscriber
}

func (c *connection) Horizon(context.Context, string) (time.Duration, error) {
	if c.config.Horizon <= 0 {
		return 0, errors.New("the broker's Horizon is missing; it is the longest time after which a message can be delivered again")
	}
	return c.config.Horizon, nil
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	if c.config.Subscriber == nil {
		return nil, errors.New("the broker's Subscriber is missing")
	}
	if sub := c.groups[to.Group]; sub != nil { // its broker was not up
		return sub.Subscribe(ctx, to.Topic)
	}
	sub, err := c.config.Subscriber(to.Group)
	if err != nil {
		return nil, err
	}
	if unmet := wiring.CheckSubscriber(sub); unmet != nil {
		return nil, errors.Join(unmet, sub.Close())
	}
	c.groups[to.Group] = sub
	if to.Ordered {
		c.logger.InfoContext(ctx, "order is kept only if the subscriber delivers a key's messages in order, each after the ack of the one before",
			"group", to.Group, "topic", to.Topic)
	}
	return c.Readers.Subscribe(ctx, sub, to.Topic)
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) {
	if c.config.Publisher == nil {
		return nil, errors.New("the broker's Publisher is missing")
	}
	made, err := sink.New(c.config.Publisher, c.config.Sink)
	if err != nil {
		return nil, err
	}
	return made, nil
}
