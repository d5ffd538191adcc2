package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Broker is SQS as the broker of a service, with a [Subscriber] and a [Sink]. A topic is the name or the URL of a queue. Two
// consumers of one queue are refused, since each would get only some of its messages.
type Broker struct {
	// Client sends the requests. Required.
	Client *sdk.Client
	// Create creates each missing queue that is given by name, with SQS's defaults. It is a FIFO queue if its name ends in ".fifo".
	Create bool
	// Subscriber holds further settings. Its Client and MaxAttempts are ignored.
	Subscriber Config
}

// Connect checks the configuration; see [broker.Broker]. It sends no request, since all rights are those to single queues.
func (b Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	c, err := b.connect(service)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (b Broker) connect(service broker.Service) (*connection, error) {
	b.Subscriber.Client, b.Subscriber.Logger = b.Client, cmp.Or(b.Subscriber.Logger, watermill.NewSlogLogger(service.Logger))
	c := &connection{config: b.Subscriber, logger: service.Logger, queues: &queues{client: b.Client}, subscribers: make(map[string]*Subscriber)}
	c.oneOfSeveral = service.Pool != nil && namespace.Of(service.Pool).Name != ""
	if b.Create {
		c.queues.created = service.Logger
	}
	_, err := c.config.complete()
	return c, err
}

type connection struct {
	config       Config
	logger       *slog.Logger
	queues       *queues
	subscribers  map[string]*Subscriber // by the ARN of their queue
	sizesAsked   sync.Map               // when Refuse last asked for the limit of each topic
	oneOfSeveral bool                   // the program has a service for each of several databases
}

// atStart makes a service wait while it is throttled, and names the setting for a missing queue.
func atStart(err error) error {
	switch {
	case isThrottled(err):
		return reach.Down(err)
	case isMissing(err):
		return fmt.Errorf("the client's account and region have no such queue, or it may not be seen: create it, or %w", reach.ErrNoTopic)
	}
	return err
}

// Horizon is the queue's retention, since a standard queue may deliver a deleted message again; see "Amazon SQS at-least-once
// delivery" in its developer guide.
func (c *connection) Horizon(ctx context.Context, topic string) (time.Duration, error) {
	switch q, err := c.queues.find(ctx, topic); {
	case err == nil:
		return q.horizon(), nil
	case isMissing(err) && c.queues.creates(topic):
		return defaultRetention, nil
	default:
		return 0, atStart(err)
	}
}

// Backlog is the queue's retention; see [horizon.Pausable].
func (c *connection) Backlog(ctx context.Context, topic string) horizon.Backlog {
	if q, err := c.queues.find(ctx, topic); err == nil {
		return horizon.Backlog{Keeps: q.retention}
	}
	return horizon.Backlog{Keeps: defaultRetention}
}

// Standing has the estimates of SQS, which shows neither the age of messages nor those that it has dropped; see [horizon.Watched].
func (c *connection) Standing(ctx context.Context, _, topic string, _ horizon.Mark) (found horizon.Standing, err error) {
	q, err := c.queues.find(ctx, topic)
	if err != nil {
		return found, err
	}
	said, err := c.queues.client.GetQueueAttributes(ctx, &sdk.GetQueueAttributesInput{QueueUrl: &q.url, AttributeNames: []types.QueueAttributeName{"All"}})
	if err != nil {
		return found, fmt.Errorf("count the queue's messages: %w", err)
	}
	found.Rough, found.Backlog.Keeps = true, cmp.Or(time.Duration(number(said.Attributes["MessageRetentionPeriod"]))*time.Second, q.retention)
	if q.mostReceives > 0 && q.outlasts() < min(q.retention, 24*time.Hour) {
		found.Risks = []string{fmt.Sprintf("the redrive policy of its queue takes a message away after %d receives", q.mostReceives)}
	}
	if visible, has := said.Attributes["ApproximateNumberOfMessages"]; has {
		found.Waiting = new(int64(number(visible)))
		found.Unread = new(int64(number(visible) + number(said.Attributes["ApproximateNumberOfMessagesNotVisible"])))
	}
	return found, nil
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	sub, err := c.newSubscriber(ctx, to)
	if err != nil {
		return nil, err
	}
	return sub.Subscribe(ctx, to.Topic)
}

func (c *connection) newSubscriber(ctx context.Context, to broker.Subscription) (*Subscriber, error) {
	if c.oneOfSeveral && to.Group != to.Topic { // unlike on other brokers, a Group of its own separates nothing
		return nil, errors.New("the services of several databases would take each other's messages: " +
			"give each a queue of its own as its topic, and confirm that with Configure: set Group to the same name")
	}
	q, err := c.queues.open(ctx, to.Topic)
	switch {
	case err != nil:
		return nil, atStart(err)
	case c.subscribers[q.arn] != nil:
		return nil, errors.New("another consumer reads this queue, so each would get only some of its messages: give each consumer a queue of its own")
	case to.Ordered && !q.fifo:
		return nil, errors.New("order can't be kept on a standard queue: use a FIFO queue; if the consumer needs none, Configure Unordered")
	}
	config := c.config
	config.Batch, config.Concurrency, config.MaxAttempts = cmp.Or(to.Batch, config.Batch), cmp.Or(to.Concurrency, config.Concurrency), to.MaxAttempts
	sub, err := NewSubscriber(config)
	if err == nil {
		sub.queues, c.subscribers[q.arn] = c.queues, sub
	}
	return sub, err
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) { return &Sink{c.queues}, nil }

func (c *connection) Close() (err error) {
	for _, one := range c.subscribers {
		err = errors.Join(err, one.Close())
	}
	return err
}

// TopicsAreQueues is the role [destination.Queues].
func (*connection) TopicsAreQueues() {}

// Destination names the region; see [destination.Named].
func (c *connection) Destination(context.Context) destination.Broker {
	options := c.config.Client.Options()
	return destination.Broker{Kind: destination.SQS, Hosts: destination.Hosts(aws.ToString(options.BaseEndpoint)), Space: options.Region}
}

// addedLater is room for what a message gets after Refuse: its ID, and the trace of its relay.
const addedLater = 256

// Refuse rejects a topic that is no queue of the region, and a message that is too large for its queue; see [destination.Refusing].
func (c *connection) Refuse(one store.Message) error {
	if err := c.queues.check(one.Topic); err != nil {
		return fmt.Errorf("Topic: %w", err)
	}
	_, size := encode(one)
	if size += addedLater; size <= leastSizeLimit {
		return nil
	}
	if limit := c.sizeLimit(one.Topic, size); size > limit {
		return fmt.Errorf("Payload: %w", tooLarge(size, limit))
	}
	return nil
}

// sizeLimit asks SQS unless the queue is known to take size. A transaction is open, so it asks briefly and once a minute.
func (c *connection) sizeLimit(topic string, size int) int {
	if q := c.queues.cached(topic); q == nil || size > q.mostBytes {
		last, _ := c.sizesAsked.Load(topic)
		if at, _ := last.(time.Time); time.Since(at) > time.Minute {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_, _ = c.queues.read(ctx, topic) // the relay reports a failure
			c.sizesAsked.Store(topic, time.Now())
		}
	}
	if q := c.queues.cached(topic); q != nil {
		return q.mostBytes
	}
	return mostBytes
}
