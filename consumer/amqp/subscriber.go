package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
)

// Subscriber reads one queue. It is a Watermill Subscriber, safe for concurrent use.
type Subscriber struct {
	ordering
	config        Config
	vetted        bool // false when the queue was missing
	subscriptions *subscription.Set
}

// ordering is an alias, so that embedding it adds no exported field.
type ordering = feedback.Ordering

var _ message.Subscriber = (*Subscriber)(nil)

// NewSubscriber validates config, and connects once to check the queue, creating it if Make is set. Its error names
// every invalid field, or wraps [ErrDeliveryLimit] if ManagementURL reveals a delivery limit that is too low, or
// [ErrUnordered]. A missing queue is not an error: see [Subscriber.Subscribe].
func NewSubscriber(config Config) (*Subscriber, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("configure subscriber: %w", err)
	}
	vetted, err := vet(context.Background(), config)
	if err != nil && !isMissing(err) {
		return nil, err
	}
	return &Subscriber{ordering: feedback.OrderingOf(config.OrderingKey != nil), config: vetted, vetted: err == nil, subscriptions: subscription.NewSet(config.CloseTimeout)}, nil
}

// vet rejects a queue that would lose messages. It returns config adjusted to the queue's settings.
func vet(ctx context.Context, config Config) (Config, error) {
	opened, err := open(ctx, config, (*session).findQueue)
	if err != nil {
		return config, err
	}
	defer opened.close()
	vetted, err := config.checkQueue(opened.version())
	if err == nil && config.OrderingKey != nil && config.ManagementURL == "" {
		err = opened.checkOrder(ctx, config)
	}
	if err != nil {
		return config, fmt.Errorf("check queue %s: %w", config.Queue, err)
	}
	return vetted, nil
}

// isMissing reports whether the server knows no such queue.
func isMissing(err error) bool {
	refused, is := errors.AsType[*amqp.Error](err)
	return is && refused.Code == amqp.NotFound
}

// Subscribe starts delivering messages. The topic must be the Queue. If the queue does not exist, the subscription
// logs that and waits for it. Each subscription has its own connection, and several share the messages. Acking a
// message acks it at the server; a nacked message is requeued after NackDelay, or with OrderingKey retried in its lane.
//
// When ctx is done or Close is called, the subscription stops delivering, waits up to CloseTimeout for messages in
// flight, sends their acks and nacks, and closes the channel. A message's context is canceled with ctx, on Ack or
// Nack, and when CloseTimeout expires.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	if topic != s.config.Queue {
		return nil, fmt.Errorf("subscribe: topic is %q, but the queue is %q", topic, s.config.Queue)
	}
	exchange := expectedExchange(ctx)
	begin := func(ctx context.Context, output *subscription.Output) (subscription.Run, error) {
		config := s.config
		if !s.vetted {
			var err error
			if config, err = vet(ctx, config); err != nil {
				return nil, err
			}
		}
		queue := cmp.Or(feedback.SubscriptionOf(ctx).Queue, new(feedback.Queue))
		queue.Risk.Store(&config.risk)
		config.warnIfUnbound(ctx, exchange)
		first, err := open(ctx, config, (*session).consume)
		if err != nil {
			return nil, err
		}
		one := newReader(config, output)
		one.queue, one.intake = queue, feedback.SubscriptionOf(ctx).Intake
		return func(ctx, stopping, patience context.Context) {
			one.run(horizon.With(ctx, func() time.Duration { return horizon.UntilAcked }), stopping, patience, first)
		}, nil
	}
	logger := s.config.Logger.With(watermill.LogFields{"queue": s.config.Queue})
	hold := s.config.AckTimeout / 3 // before they are overdue, and would come again
	return s.subscriptions.Start(ctx, subscription.UnlessPaused(hold, logger, subscription.WhenThere("Queue", isMissing, logger, begin)))
}

// Close stops all subscriptions as described at [Subscriber.Subscribe] and waits for them. It returns an error if
// handlers are still running after CloseTimeout; their unacked messages are redelivered. It is safe to call more
// than once.
func (s *Subscriber) Close() error { return s.subscriptions.Close() }
