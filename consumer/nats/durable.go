package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/horizon"
)

// openDurable finds or creates the durable. It rejects one whose settings would lose messages, replay them, or
// deliver them to two workers.
func openDurable(ctx context.Context, js jetstream.JetStream, config Config, log *subscription.Log) (*durable, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if err := lacking(js.Conn(), config.needs()...); err != nil {
		return nil, fmt.Errorf("check rights: %w", err)
	}
	stream, err := js.Stream(ctx, config.Stream)
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", config.Stream, err)
	}
	if err := config.acceptServer(stream.CachedInfo()); err != nil {
		return nil, fmt.Errorf("check server: %w", err)
	}
	found, err := stream.Consumer(ctx, config.Durable)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		if err := lacking(js.Conn(), config.creation()); err != nil {
			return nil, fmt.Errorf("make durable %s: %w", config.Durable, err)
		}
		found, err = stream.CreateConsumer(ctx, config.durable())
		if errors.Is(err, jetstream.ErrConsumerExists) { // another process was faster
			found, err = stream.Consumer(ctx, config.Durable)
		}
	}
	if errors.Is(err, jetstream.ErrNotPullConsumer) { // and it can't be changed
		return nil, fmt.Errorf("open durable %s: %w, but pushes its messages: make another one, which begins where it is", config.Durable, err)
	}
	if err != nil {
		return nil, fmt.Errorf("open durable %s: %w", config.Durable, err)
	}
	held := found.CachedInfo()
	if err := config.accept(held.Config); err != nil {
		return nil, fmt.Errorf("check durable %s: %w", config.Durable, err)
	}
	made := stream.CachedInfo().Created
	if left := config.leftOut(ctx, stream, held); left > 0 {
		log.Error("Durable will never deliver messages that were there before it: make it with DeliverPolicy all, or with by_start_sequence", nil,
			watermill.LogFields{"DeliverPolicy": held.Config.DeliverPolicy, "messages": left})
	}
	if held.Config.ReplayPolicy == jetstream.ReplayOriginalPolicy {
		log.Error("Durable has ReplayPolicy original: a backlog takes as long as it took to arise", nil, nil)
	}
	if held.Paused {
		log.Error("Durable is paused; its messages wait", nil, watermill.LogFields{"for": held.PauseRemaining})
	}
	keeps := horizon.UntilAcked
	if set := stream.CachedInfo().Config; set.Retention == jetstream.LimitsPolicy { // the others delete what is acked
		keeps = cmp.Or(set.MaxAge, horizon.Forever)
	}
	return &durable{found, stream, made, keeps}, nil
}

// durable is a durable consumer, with its stream and that stream's creation time and horizon.
type durable struct {
	jetstream.Consumer
	stream     jetstream.Stream
	streamMade time.Time
	keeps      time.Duration
}

// leftOut returns an upper bound on the messages that the durable's DeliverPolicy skips. It returns 0 once the
// durable has delivered a message, and for a start sequence or time, which skips messages on purpose.
func (c Config) leftOut(ctx context.Context, stream jetstream.Stream, held *jetstream.ConsumerInfo) uint64 {
	policies := []jetstream.DeliverPolicy{jetstream.DeliverNewPolicy, jetstream.DeliverLastPolicy, jetstream.DeliverLastPerSubjectPolicy}
	if held.Delivered.Consumer > 0 || !slices.Contains(policies, held.Config.DeliverPolicy) {
		return 0
	}
	there := stream.CachedInfo().State.Msgs
	if c.FilterSubject != "" {
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(c.FilterSubject))
		if err != nil {
			return 0 // nothing depends on it
		}
		there = 0
		for _, count := range info.State.Subjects {
			there += count
		}
	}
	return there - min(there, held.NumPending)
}

// durable returns the configuration for a new durable.
func (c Config) durable() jetstream.ConsumerConfig {
	made := jetstream.ConsumerConfig{
		Durable:       c.Durable,
		FilterSubject: c.FilterSubject,
		DeliverPolicy: jetstream.DeliverAllPolicy,
		AckPolicy:     jetstream.AckExplicitPolicy,
		AckWait:       c.AckWait,
		MaxDeliver:    c.MaxDeliver,
		MaxAckPending: c.MaxAckPending,
	}
	if !c.StartAt.IsZero() {
		made.DeliverPolicy, made.OptStartTime = jetstream.DeliverByStartTimePolicy, &c.StartAt
	}
	if c.OrderingKey != nil {
		made.PriorityPolicy, made.PriorityGroups = jetstream.PriorityPolicyPinned, []string{priorityGroup}
		made.PinnedTTL = min(max(c.AckWait, shortestPin), usualPin)
	}
	return made
}

// accept returns an error that names every unsafe setting of an existing durable. A longer AckWait and a larger
// MaxAckPending are safe.
func (c Config) accept(held jetstream.ConsumerConfig) error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }

	if held.Durable == "" {
		refuse("Durable: it is not durable: the server would delete it and replay the stream")
	}
	if held.AckPolicy != jetstream.AckExplicitPolicy {
		refuse("AckPolicy: it has %v, not explicit: messages would be lost", held.AckPolicy)
	}
	if held.AckWait < c.AckWait {
		refuse("AckWait: it has %v, shorter than %v: a message would go to a second worker too early",
			held.AckWait, c.AckWait)
	}
	if len(held.BackOff) > 0 && slices.Min(held.BackOff) < c.AckWait {
		refuse("BackOff: it has %v, shorter than AckWait %v and in its place",
			slices.Min(held.BackOff), c.AckWait)
	}
	if held.MaxAckPending > 0 && !c.roomIn(held.MaxAckPending) {
		refuse("MaxAckPending: it has %d, below %s: workers would wait for each other", held.MaxAckPending, c.atOnce())
	}
	if c.OrderingKey != nil {
		wrong = append(wrong, acceptForOrder(held))
	} else if len(held.PriorityGroups) > 0 {
		refuse("PriorityGroups: it has some: a subscriber without OrderingKey belongs to none: set that, or remove them from the durable")
	}
	if held.MaxRequestBatch > 0 && held.MaxRequestBatch < c.Batch {
		refuse("MaxRequestBatch: it has %d, below Batch %d: nothing would be delivered", held.MaxRequestBatch, c.Batch)
	}
	if held.MaxDeliver > 0 && (c.MaxDeliver == Unlimited || held.MaxDeliver < c.MaxDeliver) {
		refuse("MaxDeliver: it has %d, below %s: messages would be lost after that many deliveries",
			held.MaxDeliver, deliveries(c.MaxDeliver))
	}
	if filters := filtersOf(held); !slices.Equal(filters, filtersOf(c.durable())) {
		refuse("FilterSubject: it has %q, not %q", filters, c.FilterSubject)
	}
	if held.InactiveThreshold > 0 {
		refuse("InactiveThreshold: it has %v: the server would delete it and replay the stream",
			held.InactiveThreshold)
	}
	if held.MemoryStorage {
		refuse("MemoryStorage: a restart of the server would forget it and replay the stream")
	}
	if held.HeadersOnly {
		refuse("HeadersOnly: messages would come without payload")
	}
	return errors.Join(wrong...)
}

// acceptForOrder returns an error that names every setting of an existing durable with which order can't hold.
func acceptForOrder(held jetstream.ConsumerConfig) error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }

	if held.PriorityPolicy != jetstream.PriorityPolicyPinned || len(held.PriorityGroups) != 1 {
		refuse("PriorityGroups: OrderingKey needs one, with PriorityPolicy pinned_client: update the durable, "+
			"with a PinnedTTL such as %v; processes without OrderingKey then get no more messages", usualPin)
	} else if held.PinnedTTL < shortestPin {
		refuse("PinnedTTL: it has %v, below %v: readers would keep losing their turn", held.PinnedTTL, shortestPin)
	}
	if held.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy {
		refuse("DeliverPolicy: it has last_per_subject: with OrderingKey, a takeover would skip messages")
	}
	if held.ReplayPolicy == jetstream.ReplayOriginalPolicy {
		refuse("ReplayPolicy: it has original: with OrderingKey, a delayed message would disturb each takeover")
	}
	return errors.Join(wrong...)
}

// resetLevel is the level of the JetStream API from which a durable can be reset, that of NATS 2.14.
const resetLevel = 4

// acceptServer returns an error if the server of a stream is too old for the configuration.
func (c Config) acceptServer(stream *jetstream.StreamInfo) error {
	level, _ := strconv.Atoi(stream.Config.Metadata["_nats.level"]) // 0 where the server does not tell
	if c.OrderingKey != nil && level < resetLevel {
		return fmt.Errorf("OrderingKey: needs NATS 2.14 or later, which can reset a durable: the server has API level %d, below %d", level, resetLevel)
	}
	return nil
}

func filtersOf(config jetstream.ConsumerConfig) []string {
	if config.FilterSubject != "" {
		return []string{config.FilterSubject}
	}
	return config.FilterSubjects
}

func deliveries(limit int) string {
	if limit == Unlimited {
		return "unlimited"
	}
	return fmt.Sprint(limit)
}
