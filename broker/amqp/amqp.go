// Package amqp is for services whose broker is RabbitMQ. A topic is an exchange, and a consumer is a queue of its name that
// is bound to it. The relay publishes at least once, with the topic as routing key. While no queue is bound to an exchange,
// its messages wait in the outbox.
package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	rabbitmq "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// Broker is the configuration of RabbitMQ.
type Broker struct {
	// URL is the server's address: amqp:// or amqps://, with user, password and virtual host. Required.
	URL string
	// Connection holds further settings of every connection, such as TLS. Its Recovery must be nil. Optional.
	Connection rabbitmq.Config
	// Create gives each consumer a quorum queue and a fanout exchange if they are missing, and binds them.
	Create bool
	// Subscriber and Sink hold further settings. URL, Connection, Queue and Make are ignored. For another topology set
	// Sink.Route, which must lead a consumer's topic to its queue, or redriven messages would not return.
	Subscriber amqp.Config
	Sink       sink.Config
}

// Connect checks that the server admits the service; see [broker.Broker].
func (b Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	if _, err := rabbitmq.ParseURI(b.URL); err != nil { // the cause may show a password
		return nil, errors.New("URL: missing or invalid; it is like amqp://user:password@localhost:5672, with special characters percent-encoded")
	}
	b.Subscriber.URL, b.Subscriber.Connection, b.Subscriber.Make = b.URL, b.Connection, b.Create
	b.Subscriber.Logger = cmp.Or(b.Subscriber.Logger, watermill.NewSlogLogger(service.Logger))
	b.Sink.URL, b.Sink.Connection = b.URL, b.Connection
	ownRoute := b.Sink.Route != nil
	if !ownRoute {
		b.Sink.Route = func(one store.Outgoing) (exchange, routingKey string) { return one.Topic, one.Topic }
	}
	c := &connection{config: b, logger: service.Logger, ownRoute: ownRoute}
	if err := c.onChannel(func(*rabbitmq.Channel) error { return nil }); err != nil {
		return nil, fmt.Errorf("reach RabbitMQ: %w", err)
	}
	return c, nil
}

type connection struct {
	config  Broker
	logger  *slog.Logger
	readers topics.Readers
	sink    *sink.Sink
	// ownRoute means that a topic need not be an exchange.
	ownRoute bool
	queues   sync.Map // a *feedback.Queue for each name
}

// codesDown are those of a connection that is cut as it opens, or whose virtual host has not started.
var codesDown = []int{rabbitmq.FrameError, rabbitmq.ChannelError, rabbitmq.ConnectionForced, rabbitmq.InternalError}

// onChannel calls use on a connection of its own.
func (c *connection) onChannel(use func(*rabbitmq.Channel) error) error {
	settings := c.config.Connection
	if address, _ := rabbitmq.ParseURI(c.config.URL); settings.Dial == nil && address.ConnectionTimeout == 0 { // Connect has checked it
		settings.Dial = reach.DialWithin(30 * time.Second) // as the client's default
	}
	conn, err := rabbitmq.DialConfig(c.config.URL, settings)
	if fault, is := errors.AsType[*rabbitmq.Error](err); is && slices.Contains(codesDown, fault.Code) {
		return reach.Down(err)
	} else if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(channel)
}

func isMissing(err error) bool {
	refusal, is := errors.AsType[*rabbitmq.Error](err)
	return is && refusal.Code == rabbitmq.NotFound
}

// Horizon is zero, because a queue deletes what is acked.
func (*connection) Horizon(context.Context, string) (time.Duration, error) { return 0, nil }

// Backlog names what AMQP does not show; see [horizon.Pausable].
func (*connection) Backlog(context.Context, string) horizon.Backlog {
	return horizon.Backlog{Limit: "any TTL, expiry or length limit of the queue"}
}

// Standing counts the queue's ready messages and its consumers. AMQP shows neither those in flight nor any that were dropped; see
// [horizon.Watched].
func (c *connection) Standing(ctx context.Context, group, topic string, _ horizon.Mark) (horizon.Standing, error) {
	const durable, autoDelete, exclusive, noWait = true, false, false, false
	var queue rabbitmq.Queue
	read := c.queueOf(group)
	reconnect := read.Reconnect.Load() // of a session from before the question
	asked := make(chan error, 1)
	go func() { // the client takes no context
		asked <- c.onChannel(func(channel *rabbitmq.Channel) (err error) {
			queue, err = channel.QueueDeclarePassive(group, durable, autoDelete, exclusive, noWait, nil)
			return err
		})
	}()
	select {
	case err := <-asked:
		found := horizon.Standing{Unread: new(int64(queue.Messages)), Rough: true, Members: &queue.Consumers, Backlog: c.Backlog(ctx, topic)}
		if queue.Consumers > 0 { // a quorum queue without a leader answers with zeros
			found.Waiting = found.Unread
		} else if reconnect != nil && queue.Messages > 0 {
			(*reconnect)()
		}
		if risk := read.Risk.Load(); risk != nil && *risk != "" {
			found.Risks = []string{*risk}
		}
		return found, err
	case <-ctx.Done():
		return horizon.Standing{}, ctx.Err()
	}
}

func (c *connection) queueOf(name string) *feedback.Queue {
	found, _ := c.queues.LoadOrStore(name, new(feedback.Queue))
	queue, _ := found.(*feedback.Queue)
	return queue
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	if feedback.SubscriptionOf(ctx).SameGroup {
		return nil, fmt.Errorf("the services of all databases would share the queue %q, and take each other's messages: Configure a Group with the database's name", to.Group)
	}
	config := c.config.Subscriber
	config.Queue, config.HandlerTimeout, config.MaxAttempts = to.Group, to.HandlerTimeout, to.MaxAttempts
	config.Batch, config.Concurrency = cmp.Or(to.Batch, config.Batch), cmp.Or(to.Concurrency, config.Concurrency)
	sub, err := c.newSubscriber(config, to)
	if err == nil && c.config.Create {
		err = c.bind(ctx, to)
	}
	if err != nil {
		return nil, err
	}
	if !c.config.Create && !c.ownRoute {
		c.warnOfNoExchange(ctx, to)
		ctx = context.WithValue(ctx, reach.Exchange{}, to.Topic)
	}
	told := feedback.SubscriptionOf(ctx)
	told.Queue = c.queueOf(to.Group)
	return c.readers.Subscribe(feedback.WithSubscription(ctx, told), sub, to.Group)
}

// warnOfNoExchange refuses nothing, since producers may send straight to the queue.
func (c *connection) warnOfNoExchange(ctx context.Context, to broker.Subscription) {
	const durable, autoDelete, internal, noWait = true, false, false, false
	if isMissing(c.onChannel(func(channel *rabbitmq.Channel) error {
		return channel.ExchangeDeclarePassive(to.Topic, rabbitmq.ExchangeFanout, durable, autoDelete, internal, noWait, nil)
	})) {
		c.logger.WarnContext(ctx, "topic has no exchange, so its queue may get no messages", "group", to.Group, "topic", to.Topic,
			"next", "declare the exchange and bind the queue, or set the broker's Create")
	}
}

// bind leads a topic to a consumer's queue. An exchange that exists keeps its type.
func (c *connection) bind(ctx context.Context, to broker.Subscription) error {
	const durable, autoDelete, internal, noWait = true, false, false, false
	bind := func(channel *rabbitmq.Channel) error {
		return channel.QueueBind(to.Group, to.Topic, to.Topic, noWait, nil)
	}
	err := c.onChannel(bind)
	if isMissing(err) {
		err = c.onChannel(func(channel *rabbitmq.Channel) error {
			if err := channel.ExchangeDeclare(to.Topic, rabbitmq.ExchangeFanout, durable, autoDelete, internal, noWait, nil); err != nil {
				return err
			}
			topics.LogCreated(ctx, c.logger, to.Topic)
			return bind(channel)
		})
	}
	if err != nil {
		return fmt.Errorf("bind its queue: %w", err)
	}
	return nil
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) {
	var err error
	if c.sink, err = sink.New(c.config.Sink); err != nil {
		return nil, err
	}
	return c.sink, nil
}

func (c *connection) Close() error {
	if c.sink != nil {
		defer c.sink.Close()
	}
	return c.readers.Close()
}
