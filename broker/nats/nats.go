// Package nats is for services whose broker is NATS JetStream. A topic is a subject, and a consumer is a durable of its name
// on the stream that takes the subject. The relay stores each message in its stream exactly once.
package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
)

// Broker is the configuration of NATS. Beyond the permissions of its subscriber and sink, it needs to look up streams
// by subject.
type Broker struct {
	// URL is the server's address, or several separated by commas. Required unless JetStream is set.
	URL string
	// Options are those of the connection, such as credentials and TLS. It always reconnects without limit, and buffers
	// nothing meanwhile. PingInterval defaults to 5 s here. Optional.
	Options []natsgo.Option
	// JetStream is the program's own client, in place of URL and Options. It may be of another domain, or have an API prefix. The service
	// leaves its connection open. Connect with MaxReconnects(-1), IgnoreAuthErrorAbort(), ReconnectBufSize(-1) and
	// PingInterval(5*time.Second). Optional.
	JetStream jetstream.JetStream
	// Create creates a stream for each subject that has none: on disk, with up to three replicas, keeping messages for 7 days.
	Create bool
	// Subscriber and Sink hold further settings. Conn, JetStream, URL, Durable, FilterSubject and StartAt are ignored. Sink.Subject
	// must be nil. Subscriber.Stream may name a stream with a mirror or sources, from which the topics are read that no stream takes itself.
	Subscriber nats.Config
	Sink       sink.Config
}

// Connect opens the one connection of the service, unless it has a JetStream; see [broker.Broker].
func (b Broker) Connect(_ context.Context, service broker.Service) (broker.Connection, error) {
	switch {
	case b.JetStream != nil && (b.URL != "" || len(b.Options) > 0):
		return nil, errors.New("JetStream: is set beside URL or Options; use one")
	case b.JetStream == nil && b.URL == "":
		return nil, errors.New("URL: missing; it is like nats://localhost:4222")
	case b.Sink.Subject != nil:
		return nil, errors.New("Sink.Subject: a service reads and publishes a topic under one name, or redriven messages would not return")
	}
	js, err := b.client(&link{logger: service.Logger})
	if err != nil {
		return nil, err
	}
	b.Subscriber.JetStream, b.Subscriber.Conn, b.Subscriber.URL = js, nil, ""
	b.Subscriber.Logger = cmp.Or(b.Subscriber.Logger, watermill.NewSlogLogger(service.Logger))
	b.Sink.Logger = cmp.Or(b.Sink.Logger, service.Logger)
	c := &connection{config: b, logger: service.Logger, js: js}
	if b.Create {
		c.creator.Create = c.create
	}
	return c, nil
}

func (b Broker) client(watch *link) (jetstream.JetStream, error) {
	if b.JetStream != nil {
		return b.JetStream, nil
	}
	conn, err := natsgo.Connect(b.URL, append(slices.Concat(watch.options(), b.Options), natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort())...)
	if _, quotes := errors.AsType[*url.Error](err); quotes {
		return nil, errors.New("URL: can't be parsed; percent-encode special characters in a password")
	} else if errors.Is(err, natsgo.ErrNoServers) {
		return nil, fmt.Errorf("reach NATS: %w", reach.Down(err))
	} else if err != nil {
		return nil, fmt.Errorf("reach NATS: %w", err)
	}
	watch.connected(conn)
	js, err := jetstream.New(conn, watch.trace())
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("reach JetStream: %w", err)
	}
	return js, nil
}

type connection struct {
	config  Broker
	logger  *slog.Logger
	js      jetstream.JetStream
	creator topics.Creator
	readers topics.Readers
	// noPeeking has the names of the streams whose messages it may not get by their sequence.
	noPeeking sync.Map
}

func (c *connection) Horizon(ctx context.Context, topic string) (time.Duration, error) {
	stream, err := c.streamOf(ctx, topic)
	if errors.Is(err, errNoStream) && c.config.Create {
		return createdKeeps, nil
	} else if err != nil {
		return 0, err
	}
	config := stream.CachedInfo().Config
	if config.Retention == jetstream.WorkQueuePolicy {
		return 0, nil
	}
	return cmp.Or(config.MaxAge, broker.Forever), nil
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	if err := c.creator.Ensure(ctx, to.Topic); err != nil {
		return nil, err
	}
	stream, err := c.streamOf(ctx, to.Topic)
	if errors.Is(err, errNoStream) && c.config.Create { // a cluster may not list a stream that it has just made
		return nil, reach.Down(err)
	} else if err != nil {
		return nil, err
	}
	config := c.config.Subscriber
	config.Stream, config.Durable, config.FilterSubject = stream.CachedInfo().Config.Name, to.Group, to.Topic
	config.Batch, config.Concurrency = cmp.Or(to.Batch, config.Batch), cmp.Or(to.Concurrency, config.Concurrency)
	config.HandlerTimeout = cmp.Or(config.HandlerTimeout, max(2*cmp.Or(config.AckWait, defaults.NATSAckWait), 2*to.HandlerTimeout))
	config.StartAt = feedback.SubscriptionOf(ctx).Position.Time
	pinned := false
	if durable, err := stream.Consumer(ctx, to.Group); err == nil {
		held := durable.CachedInfo().Config
		pinned = held.PriorityPolicy == jetstream.PriorityPolicyPinned
		if readsAll(held, stream, to.Topic) {
			config.FilterSubject = ""
		}
	}
	sub, err := c.newSubscriber(config, to, pinned)
	if errors.Is(err, errNoLeader) {
		return nil, reach.Down(err)
	} else if err != nil {
		return nil, err
	}
	return c.readers.Subscribe(ctx, sub, cmp.Or(config.FilterSubject, config.Stream))
}

// readsAll reports whether a durable has no filter, on a stream that has only the topic.
func readsAll(held jetstream.ConsumerConfig, stream jetstream.Stream, topic string) bool {
	return held.FilterSubject == "" && len(held.FilterSubjects) == 0 && slices.Equal(stream.CachedInfo().Config.Subjects, []string{topic})
}

func (c *connection) Sink(context.Context) (outbox.Sink, error) {
	made, err := sink.New(c.js, c.config.Sink)
	if err != nil {
		return nil, err
	}
	return creating{made, &c.creator}, nil
}

// creating embeds the sink's own type, so that the relay sees all its roles.
type creating struct {
	*sink.Sink
	creator *topics.Creator
}

func (s creating) Publish(ctx context.Context, page outbox.Page) []error {
	s.creator.EnsureAll(ctx, page)
	return s.Sink.Publish(ctx, page)
}

func (c *connection) Close() error {
	if c.config.JetStream == nil {
		defer c.js.Conn().Close()
	}
	return c.readers.Close()
}
