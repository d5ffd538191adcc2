package kafka

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
)

// span is what is left to read of a partition of the topic of numbers. The sink fetches by itself, since a consuming client would need
// connections of its own.
type span struct {
	partition int32
	from, to  int64
	// committed leaves out aborted records, and waits for open transactions. stable is then where the oldest of those begins.
	committed bool
	stable    int64
	// visit gets each record. deleted, unless it is nil, is called if an administrator has deleted some.
	visit   func(*kgo.Record)
	deleted func()
}

func (s *span) isRead() bool { return s.from >= s.to }

// toEnd is a span's end until the broker has told the partition's.
const toEnd = math.MaxInt64

// read reads spans that agree on committed. waiting, unless it is nil, is called each time that nothing has come.
func (t *Transactional) read(ctx context.Context, spans []*span, waiting func()) error {
	progress := func() (sum int64) {
		for _, one := range spans {
			sum += one.from
		}
		return sum
	}
	for {
		if spans = slices.DeleteFunc(slices.Clone(spans), (*span).isRead); len(spans) == 0 {
			return nil
		}
		before, err := progress(), t.fetch(ctx, spans)
		if refusal, is := errors.AsType[*kerr.Error](err); is && !refusal.Retriable || errors.Is(err, kgo.ErrClientClosed) { // a connection may break
			return err
		}
		if progress() > before || spans[0].isRead() {
			continue
		}
		if err == nil && waiting != nil {
			waiting()
		}
		if !deadline.Sleep(ctx, askAgainAfter) {
			return cmp.Or(err, context.Cause(ctx))
		}
	}
}

// fetch asks each leader once, and for each partition one span. The broker must not wait for records: the requests of all buckets share a connection.
func (t *Transactional) fetch(ctx context.Context, spans []*span) error {
	topic, err := t.numbersTopic(ctx)
	if err != nil {
		return err
	}
	byLeader := make(map[int32]map[int32]*span)
	for _, one := range spans {
		place, has := topic.Partitions[one.partition]
		if !has || place.Leader < 0 {
			err = kerr.LeaderNotAvailable
			continue
		}
		if byLeader[place.Leader] == nil {
			byLeader[place.Leader] = make(map[int32]*span)
		}
		byLeader[place.Leader][one.partition] = one
	}
	var asking errgroup.Group
	for leader, some := range byLeader {
		asking.Go(func() error { return t.fetchFrom(ctx, leader, topic, some) })
	}
	return cmp.Or(asking.Wait(), err)
}

// numbersTopic is at most metadataMinAge old.
func (t *Transactional) numbersTopic(ctx context.Context) (kadm.TopicDetail, error) {
	known, err := kadm.NewClient(t.shared).Metadata(ctx, t.config.Numbers)
	return known.Topics[t.config.Numbers], cmp.Or(err, known.Topics.Error())
}

func (t *Transactional) fetchFrom(ctx context.Context, leader int32, of kadm.TopicDetail, spans map[int32]*span) error {
	const mostBytes = 1 << 20
	request, topic, isolation := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kgo.ReadUncommitted()
	topic.Topic, topic.TopicID = of.Topic, of.ID
	for _, one := range spans {
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = one.partition, one.from, mostBytes
		if topic.Partitions = append(topic.Partitions, asked); one.committed {
			request.IsolationLevel, isolation = 1, kgo.ReadCommitted()
		}
	}
	request.Topics = append(request.Topics, topic)
	answer, err := request.RequestWith(ctx, t.shared.Broker(int(leader)))
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil || len(answer.Topics) == 0 {
		return err
	}
	for i := range answer.Topics[0].Partitions {
		got := &answer.Topics[0].Partitions[i]
		if one := spans[got.Partition]; one != nil {
			err = cmp.Or(t.take(ctx, one, got, isolation), err)
		}
	}
	return err
}

// take moves a span over the records of an answer.
func (t *Transactional) take(ctx context.Context, one *span, got *kmsg.FetchResponseTopicPartition, isolation kgo.IsolationLevel) error {
	options := kgo.ProcessFetchPartitionOpts{Offset: one.from, IsolationLevel: isolation, Topic: t.config.Numbers, Partition: one.partition}
	fetched, next := kgo.ProcessFetchPartition(options, got, kgo.DefaultDecompressor(), nil)
	if errors.Is(fetched.Err, kerr.OffsetOutOfRange) {
		starts, err := kadm.NewClient(t.shared).ListStartOffsets(ctx, t.config.Numbers)
		if start := starts[t.config.Numbers][one.partition].Offset; err == nil && start > one.from {
			if one.from = start; one.deleted != nil {
				one.deleted()
			}
			return nil
		}
	}
	if fetched.Err != nil {
		return fetched.Err
	}
	if one.stable = got.LastStableOffset; one.to == toEnd {
		one.to = got.HighWatermark
	}
	for _, record := range fetched.Records {
		if record.Offset < one.to {
			one.visit(record)
		}
	}
	one.from = max(one.from, min(next, one.to))
	return nil
}
