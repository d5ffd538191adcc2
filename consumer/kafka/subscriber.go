package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
)

const (
	// openTimeout bounds the calls that look for the topic.
	openTimeout = 10 * time.Second
	// freshTimeout is how long brokers may not know a newly created topic.
	freshTimeout = 2 * time.Second
)

// Subscriber is a member of a consumer group. It is a Watermill Subscriber, safe for concurrent
// use.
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

// Subscribe joins the group and starts delivering the records of topic. Each subscription is a separate member. If
// the topic does not exist, the subscription logs that and waits for it. If a permission is missing, the error
// names it. A record's offset is committed after its message is acked; a nacked record is redelivered in place.
//
// When ctx is done or Close is called, the subscription stops delivering, waits up to CloseTimeout for messages in
// flight, commits their acks and closes the channel. A message's context is canceled with ctx, on Ack or Nack, when
// CloseTimeout expires, and when its partition is lost to another member.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	open := func(ctx context.Context, output *subscription.Output) (subscription.Run, error) {
		team := newTeam(s.config, topic, output)
		team.atGap = feedback.SubscriptionOf(ctx).AtGap
		// The client outlives the cancel of ctx, to commit what the running handlers ack.
		life, end := context.WithCancel(context.WithoutCancel(ctx))
		client, err := kgo.NewClient(append(s.config.options(topic, team), kgo.WithContext(life))...)
		if err != nil {
			end()
			return nil, err
		}
		err = findTopic(ctx, client, topic)
		if err == nil {
			err = mayJoin(ctx, client, s.config.Group)
		}
		if err != nil {
			end()
			client.CloseAllowingRebalance()
			err = fmt.Errorf("topic %s: %w", topic, lacking(err))
			if isForbidden(err) { // the operator who can grant it may see only the log
				s.config.Logger.Error("Worker lacks a right", err, nil)
			}
			return nil, err
		}
		return func(ctx, stopping, patience context.Context) {
			if !feedback.SubscriptionOf(ctx).InService {
				ctx = horizon.With(ctx, func() time.Duration { return horizonOf(stopping, client, topic) })
			}
			team.run(ctx, stopping, patience, client, end)
		}, nil
	}
	logger := s.config.Logger.With(watermill.LogFields{"topic": topic})
	return s.subscriptions.Start(ctx, subscription.WhenThere("Topic", isMissing, logger, open))
}

func isMissing(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }

// findTopic returns an error if the topic cannot be read. It retries briefly, since some brokers may not know a new
// topic yet.
func findTopic(ctx context.Context, client *kgo.Client, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	fresh, cancel := context.WithTimeout(ctx, freshTimeout)
	defer cancel()
	for {
		_, err := askForTopic(ctx, client, topic)
		if !isMissing(err) || !deadline.Sleep(fresh, freshTimeout/20) {
			return err
		}
	}
}

func askForTopic(ctx context.Context, client *kgo.Client, topic string) (said kmsg.MetadataResponseTopic, err error) {
	request := kmsg.NewPtrMetadataRequest()
	asked := kmsg.NewMetadataRequestTopic()
	asked.Topic = &topic
	request.Topics, request.IncludeTopicAuthorizedOperations = append(request.Topics, asked), true
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return said, err
	}
	for _, said = range answer.Topics { // one
		err = cmp.Or(kerr.ErrorForCode(said.ErrorCode), mayRead(kadm.DecodeACLOperations(said.AuthorizedOperations)))
	}
	return said, err
}

// Close stops all subscriptions as described at [Subscriber.Subscribe] and waits for them. It returns an error if
// handlers are still running after CloseTimeout; their records are redelivered. It is safe to call more than once.
func (s *Subscriber) Close() error { return s.subscriptions.Close() }

// horizonOf returns how long a topic keeps its records, or zero if the worker may not know.
func horizonOf(ctx context.Context, client *kgo.Client, topic string) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // without an answer, claims are kept
	defer cancel()
	described, _ := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	settings := make(map[string]string)
	for _, found := range described {
		for _, one := range found.Configs {
			settings[one.Key] = one.MaybeValue()
		}
	}
	keeps, _ := horizon.OfKafka(settings)
	return keeps
}
