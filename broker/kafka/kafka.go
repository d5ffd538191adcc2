// Package kafka is for services whose broker is Kafka. A consumer is a consumer group of its name. The relay publishes
// exactly once, as seen by readers of committed messages.
package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
)

// Broker is the configuration of Kafka. Beyond the permissions of its subscriber and sink, it needs DescribeConfigs on
// the topics that it reads.
type Broker struct {
	// Addresses are the seed brokers, each as host:port, separated by commas. Required.
	Addresses string
	// Options apply to every client, such as for TLS and SASL. DialTimeout and RequestTimeoutOverhead default to 5 s here. Optional.
	Options []kgo.Opt
	// Create creates missing topics, with the cluster's default partitions, replicas and retention.
	Create bool
	// AtLeastOnce publishes without Kafka's transactions, which need permissions and a topic of their own. A crash may
	// then repeat messages.
	AtLeastOnce bool
	// Subscriber and Sink hold further settings. Their Brokers, and the Group, are ignored. Sink.Topic must be nil.
	// Subscriber.SessionTimeout defaults to 12 s here, unless the cluster forbids that, or the member is static.
	Subscriber kafka.Config
	Sink       sink.Config
}

// Connect reaches one of the brokers; see [broker.Broker].
func (b Broker) Connect(ctx context.Context, service broker.Service) (broker.Connection, error) {
	seeds := strings.FieldsFunc(b.Addresses, func(r rune) bool { return r == ',' || r == ' ' })
	switch {
	case len(seeds) == 0, strings.ContainsAny(b.Addresses, "@/"): // the client's error would show a URL with its password
		return nil, errors.New("Addresses: missing or invalid; each is host:port, like localhost:9092, and credentials go into Options")
	case b.Sink.Topic != nil:
		return nil, errors.New("Sink.Topic: a service reads and publishes a topic under one name, or redriven messages would not return")
	}
	// A request has 10 s of its own at most, so a dead connection is given up within 15 s.
	b.Options = append([]kgo.Opt{kgo.DialTimeout(reach.DialTimeout), kgo.RequestTimeoutOverhead(5 * time.Second)}, b.Options...)
	client, err := kgo.NewClient(append(slices.Clone(b.Options), kgo.SeedBrokers(seeds...))...)
	if err != nil {
		return nil, errors.New("Addresses or Options: invalid; an address is like localhost:9092") // the cause may show a password
	}
	if err := client.Ping(ctx); err != nil {
		client.Close()
		if strings.Contains(err.Error(), "is SASL missing?") { // it wraps io.EOF, but the broker has answered before
			err = errors.New(err.Error())
		}
		return nil, fmt.Errorf("reach Kafka: %w", err)
	}
	b.Subscriber.Brokers, b.Subscriber.Options = seeds, slices.Concat(b.Options, b.Subscriber.Options)
	b.Subscriber.Logger = cmp.Or(b.Subscriber.Logger, topics.LoggerFor(service.Logger))
	b.Sink.Brokers, b.Sink.Options, b.Sink.Logger = seeds, slices.Concat(b.Options, b.Sink.Options), cmp.Or(b.Sink.Logger, service.Logger)
	c := &connection{config: b, logger: service.Logger, client: client, admin: kadm.NewClient(client), closeSink: func() {}}
	if b.Create {
		c.creator.Create = c.create
	}
	return c, nil
}

type connection struct {
	config    Broker
	logger    *slog.Logger
	client    *kgo.Client
	admin     *kadm.Client // on client
	creator   topics.Creator
	readers   topics.Readers
	closeSink func()
}

func (c *connection) create(ctx context.Context, topic string) error {
	const clustersDefault = -1
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	replicas := int16(min(len(cluster.Brokers), topics.Replicas)) //nolint:gosec // it is at most 3
	if checked, err := c.admin.ValidateCreateTopics(ctx, clustersDefault, clustersDefault, nil, topic); err == nil {
		replicas = max(replicas, checked[topic].ReplicationFactor)
	}
	_, err = c.admin.CreateTopic(ctx, clustersDefault, replicas, nil, topic)
	if err == nil {
		topics.LogCreated(ctx, c.logger, topic)
	} else if !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic: %w", err)
	}
	return nil
}

// defaultHorizon is Kafka's default of retention.ms plus that of segment.ms.
const defaultHorizon = 14 * 24 * time.Hour

func (c *connection) settingsOf(ctx context.Context, topic string) (map[string]string, error) {
	all, err := c.admin.DescribeTopicConfigs(ctx, topic)
	var found kadm.ResourceConfig
	if err == nil {
		found, err = all.On(topic, func(one *kadm.ResourceConfig) error { return one.Err })
	}
	settings := make(map[string]string)
	for _, one := range found.Configs {
		settings[one.Key] = one.MaybeValue()
	}
	return settings, err
}

// isPassing reports whether an error ends by itself, as in an election.
func isPassing(err error) bool {
	return kerr.IsRetriable(err) || reach.IsDown(err) || reach.IsSilent(err)
}

func (c *connection) Horizon(ctx context.Context, topic string) (time.Duration, error) {
	settings, err := c.settingsOf(ctx, topic)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && c.config.Create:
		return defaultHorizon, nil
	case errors.Is(err, kerr.UnknownTopicOrPartition) && !c.anyKnows(ctx, topic):
		return 0, fmt.Errorf("it does not exist: create it, or %w", reach.ErrNoTopic)
	case isPassing(err):
		return 0, fmt.Errorf("read its retention: %w", reach.Down(err))
	case err != nil:
		return 0, fmt.Errorf("read its retention, which needs the permission DescribeConfigs: %w", err)
	}
	return horizon.OfKafka(settings)
}

// anyKnows asks each broker for a topic, since they learn of a new one at different times.
func (c *connection) anyKnows(ctx context.Context, topic string) bool {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return slices.ContainsFunc(c.client.DiscoveredBrokers(), func(one *kgo.Broker) bool {
		answer, err := request.RequestWith(ctx, one)
		return err == nil && len(answer.Topics) == 1 && answer.Topics[0].ErrorCode != kerr.UnknownTopicOrPartition.Code
	})
}

func (c *connection) Subscribe(ctx context.Context, to broker.Subscription) (<-chan *message.Message, error) {
	config := c.config.Subscriber
	config.Group, config.Batch, config.HandlerTimeout = to.Group, cmp.Or(to.Batch, config.Batch), to.HandlerTimeout
	config.RebalanceTimeout = cmp.Or(config.RebalanceTimeout, max(defaults.KafkaRebalanceTimeout, 4*to.HandlerTimeout))
	config.Concurrency = cmp.Or(to.Concurrency, config.Concurrency)
	if config.OrderingKey != nil {
		return nil, topics.ErrOwnKey
	}
	if config.Concurrency > 0 { // without lanes, a partition keeps its whole order
		config.OrderingKey = to.OrderingKey
	}
	if config.SessionTimeout == 0 {
		config.SessionTimeout = c.sessionTimeoutFor(ctx, to.Group)
	}
	sub, err := kafka.NewSubscriber(config)
	if err == nil {
		err = c.creator.Ensure(ctx, to.Topic)
	}
	if err == nil {
		err = despiteElections(ctx, func() error { return c.place(ctx, to, feedback.SubscriptionOf(ctx).Position) })
	}
	if err != nil {
		return nil, err
	}
	return c.readers.Subscribe(ctx, sub, to.Topic)
}

func (c *connection) Sink(ctx context.Context) (outbox.Sink, error) {
	if c.config.AtLeastOnce {
		made, err := sink.New(c.config.Sink)
		if err != nil {
			return nil, err
		}
		c.closeSink = made.Close
		return atLeastOnce{made, &c.creator}, nil
	}
	made, err := sink.NewTransactional(ctx, c.config.Sink)
	for isPassing(err) && deadline.Sleep(ctx, askEvery) {
		made, err = sink.NewTransactional(ctx, c.config.Sink)
	}
	if isPassing(err) || err != nil && ctx.Err() != nil {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w; or set the broker's AtLeastOnce", err)
	}
	c.closeSink = made.Close
	return exactlyOnce{made, &c.creator}, nil
}

// These embed the sinks' own types, so that the relay sees all their roles.
type (
	atLeastOnce struct {
		*sink.Sink
		creator *topics.Creator
	}
	exactlyOnce struct {
		*sink.Transactional
		creator *topics.Creator
	}
)

func (s atLeastOnce) Publish(ctx context.Context, page outbox.Page) []error {
	s.creator.EnsureAll(ctx, page)
	return s.Sink.Publish(ctx, page)
}

func (s exactlyOnce) Publish(ctx context.Context, page outbox.Page) []error {
	s.creator.EnsureAll(ctx, page)
	return s.Transactional.Publish(ctx, page)
}

func (c *connection) Close() error {
	defer c.admin.Close()
	defer c.closeSink()
	return c.readers.Close()
}
