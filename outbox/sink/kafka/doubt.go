package kafka

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/store"
)

// A refusal aborts its transaction. The other records are then sent again, and a reader that shows aborted records gets them twice.
// So records that their topic may refuse have a transaction of their own, outside the round. The broker still decides about them.

// terms is what a topic takes. The zero value doubts nothing.
type terms struct {
	asked time.Time
	// closed means that it is missing, lacks a leader or replicas, or may not be written to. needsKey means that it is compacted.
	closed, needsKey bool
	// largest is its max.message.bytes, or 0.
	largest int
}

// termsLast is how long terms are relied on, unless a record is refused.
const termsLast = time.Minute

// topicTerms keeps the terms of the topics that a sink publishes to. It is safe for concurrent use.
type topicTerms struct {
	admin *kadm.Client

	mu    sync.Mutex // held while the broker is asked, so that the buckets ask once
	known map[string]terms
}

func (all *topicTerms) of(ctx context.Context, topic string) terms {
	all.mu.Lock()
	defer all.mu.Unlock()
	if time.Since(all.known[topic].asked) > termsLast {
		all.known[topic] = all.ask(ctx, topic)
	}
	return all.known[topic]
}

func (all *topicTerms) forget(topic string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.known, topic)
}

// ask leaves out what the broker does not tell in time, or without a further right.
func (all *topicTerms) ask(ctx context.Context, topic string) (found terms) {
	defer func() { found.asked = time.Now() }()
	if found.closed = topic == "" || len(topic) > longestTopic; found.closed {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	listed, err := all.admin.Metadata(kadm.WithAuthorizedOps(ctx), topic)
	about := listed.Topics[topic]
	if found.closed = oneOf(err, ofRights) || err == nil && (about.Err != nil || lacking(about, kadm.OpWrite) != nil); found.closed {
		return found
	}
	if found.closed = lacksReplicas(about, 1); found.closed || err != nil || lacking(about, kadm.OpDescribeConfigs) != nil {
		return found
	}
	described, _ := all.admin.DescribeTopicConfigs(ctx, topic)
	one, _ := described.On(topic, nil)
	for _, setting := range one.Configs {
		switch setting.Key {
		case "max.message.bytes":
			found.largest, _ = strconv.Atoi(setting.MaybeValue())
		case "min.insync.replicas":
			least, _ := strconv.Atoi(setting.MaybeValue())
			found.closed = lacksReplicas(about, least)
		case "cleanup.policy":
			found.needsKey = strings.Contains(setting.MaybeValue(), "compact")
		}
	}
	return found
}

// lacksReplicas reports whether a partition has no leader, or fewer replicas in sync than it needs. Since Kafka 3.7 it needs no more than it has.
func lacksReplicas(topic kadm.TopicDetail, least int) bool {
	return slices.ContainsFunc(topic.Partitions.Sorted(), func(one kadm.PartitionDetail) bool {
		return one.Leader < 0 || len(one.ISR) < min(least, len(one.Replicas))
	})
}

// largestBatch is what a topic is known to take in one batch, or else what it takes by default.
func (all *topicTerms) largestBatch(topic string) int32 {
	all.mu.Lock()
	defer all.mu.Unlock()
	return int32(min(cmp.Or(all.known[topic].largest, batchBytes), int(unbounded(topic)))) //nolint:gosec // it is capped
}

// doubted returns for each message whether its topic may refuse it, or nil if that holds for none. Sizes are those before compression.
func (all *topicTerms) doubted(ctx context.Context, messages []store.Outgoing, topicOf func(string) string, suspected *suspects) []bool {
	doubts, takes := make([]bool, len(messages)), make(map[string]terms)
	for i := range messages {
		one := &messages[i]
		name := topicOf(one.Topic)
		topic, known := takes[name]
		if !known {
			topic = all.of(ctx, name)
			topic.closed = topic.closed || suspected.has(name)
			takes[name] = topic
		}
		size := perRecord + len(one.Key) + len(one.Payload) + perHeader + len(headerUUID) + len(one.ID)
		for header, value := range one.Headers {
			size += perHeader + len(header) + len(value)
		}
		doubts[i] = topic.closed || topic.needsKey && one.Key == "" || perBatch+size > cmp.Or(topic.largest, batchBytes)
	}
	if !slices.Contains(doubts, true) {
		return nil
	}
	return doubts
}

// refuseMissing returns an error for each message whose topic is known not to exist. A producer would ask for each such topic for a second
// or more, while the other messages of its bucket wait.
func (t *Transactional) refuseMissing(ctx context.Context, messages []store.Outgoing) []error {
	if creates, _ := t.shared.OptValue(kgo.AllowAutoTopicCreation).(bool); creates {
		return nil
	}
	request, places := kmsg.NewPtrMetadataRequest(), make(map[string][]int) // kadm's answer may be from before the topic was made
	for i, one := range messages {
		name := t.config.Topic(one.Topic)
		if places[name] = append(places[name], i); len(places[name]) == 1 && name != "" && len(name) <= longestTopic {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if request.Topics == nil { // that would ask for all
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	results := make([]error, len(messages))
	answer, err := request.RequestWith(ctx, t.shared)
	for i := 0; err == nil && i < len(answer.Topics); i++ {
		if topic := answer.Topics[i]; topic.ErrorCode == kerr.UnknownTopicOrPartition.Code && topic.Topic != nil {
			for _, at := range places[*topic.Topic] {
				results[at] = classify(kerr.UnknownTopicOrPartition, *topic.Topic)
			}
		}
	}
	return results
}
