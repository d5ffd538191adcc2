package sqlqueue

import (
	"context"
	"fmt"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// Subscriber reads topics from Postgres tables. It is a Watermill Subscriber, safe for concurrent use.
type Subscriber struct {
	ordering
	config        Config
	subscriptions *subscription.Set
}

// ordering is an alias, so that embedding it adds no exported field.
type ordering = feedback.Ordering

var _ message.Subscriber = (*Subscriber)(nil)

// NewSubscriber returns a Subscriber, or an error that names every invalid field of config. It does not connect.
func NewSubscriber(config Config) (*Subscriber, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("configure subscriber: %w", err)
	}
	return &Subscriber{feedback.OrderingOf(config.OrderingKey != nil), config, subscription.NewSet(config.CloseTimeout)}, nil
}

// Subscribe starts delivering the messages of topic, as a stream or a queue depending on its table. If the table
// does not exist, or is a stream that is locked, the subscription logs that and waits for it. Two tables are created in its schema if needed:
// Watermill's table of group offsets, and oncebox_reading, which records each reader's messages in flight.
// A stream that was copied from another cluster is refused with [ErrRestored], and a queue with OrderingKey or Buffer
// with an error that names the field.
//
// When ctx is done or Close is called, the subscription stops delivering, waits up to CloseTimeout for messages in
// flight, stores their outcomes and closes the channel. A message's context is canceled with ctx, on Ack or Nack,
// and when CloseTimeout expires.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	open := func(ctx context.Context, output *subscription.Output) (subscription.Run, error) {
		id := uuid.NewString()
		tables, found, err := find(ctx, s.config, topic, id)
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
		if ordered, is := found.(*stream); is && s.config.hasLanes() {
			return newLaneReader(s.config, topic, tables, ordered, output).run, nil
		}
		return newReader(s.config, topic, id, tables, found, output).run, nil
	}
	logger := s.config.Logger.With(watermill.LogFields{"topic": topic})
	open = subscription.WhenThere("Access to the table", streams.IsLocked, logger, open)
	return s.subscriptions.Start(ctx, subscription.UnlessPaused(0, logger, subscription.WhenThere("Table", isMissing, logger, open))) // a lease would cost statements
}

// Close stops all subscriptions as described at [Subscriber.Subscribe] and waits for them. The Pool stays open. It
// returns an error if handlers are still running after CloseTimeout; their unacked messages are redelivered after
// the Lease. It is safe to call more than once.
func (s *Subscriber) Close() error { return s.subscriptions.Close() }
