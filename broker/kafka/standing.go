package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/internal/horizon"
)

var _ horizon.Watched = (*connection)(nil)

// mostNamed is how many partitions the text of a gap names.
const mostNamed = 3

// Standing counts offsets, as kafka-consumer-groups does. So Unread includes the markers and aborted records that lie ahead of the group,
// and the records of open transactions; see [horizon.Watched].
func (c *connection) Standing(ctx context.Context, group, topic string, last horizon.Mark) (found horizon.Standing, err error) {
	err = despiteElections(ctx, func() error { found, err = c.findStanding(ctx, group, topic, last); return err })
	return found, err
}

func (c *connection) findStanding(ctx context.Context, group, topic string, last horizon.Mark) (found horizon.Standing, err error) {
	about, err := c.describe(ctx, topic)
	if about.Topic == "" {
		return horizon.Standing{Mark: last}, err
	}
	// In this order, a group that reads meanwhile is neither before the first offsets nor beyond the ends.
	firsts, noFirsts := c.admin.ListStartOffsets(ctx, topic)
	committed, noCommitted := c.committed(ctx, group, topic)
	ends, noEnds := c.admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(noFirsts, firsts.Error(), noCommitted, noEnds, ends.Error()); err != nil {
		return found, fmt.Errorf("list the topic's offsets: %w", err)
	}
	found.Mark = horizon.Mark{Topic: about.ID.String(), Next: make(map[int32]int64)}
	if last.Topic != "" && last.Topic != found.Mark.Topic {
		found.Gap.Remade, last.Next = true, nil
	}
	settings, err := c.settingsOf(ctx, topic)
	found.Backlog, found.Members, found.Unread = backlogOf(settings, err), c.membersOf(ctx, group), new(int64)
	switch replicas := about.Partitions.NumReplicas(); {
	case replicas == 1 && len(c.client.DiscoveredBrokers()) > 1:
		found.Risks = []string{"its topic has one replica in a cluster"}
	case replicas > 2 && settings["min.insync.replicas"] == "1":
		found.Risks = []string{"its topic has min.insync.replicas=1, so a confirmed message may be on one broker only"}
	}
	if strings.Contains(settings["cleanup.policy"], "compact") { // https://kafka.apache.org/documentation/#compaction
		found.Risks = append(found.Risks, "its topic is compacted, so a later record with the same key may replace an unread one, which is not reported")
	}
	mostBytes, _ := strconv.ParseFloat(settings["retention.bytes"], 64)
	var gaps []string
	dated := true
	for _, partition := range slices.Sorted(maps.Keys(ends[topic])) {
		first, end := firsts[topic][partition].Offset, ends[topic][partition].Offset
		at, has := committed[partition]
		marked, isMarked := last.Next[partition] // the broker forgets the offsets of a group that has no members for a week
		if done := max(at, marked); (has || isMarked) && done < first {
			found.Gap.Count += first - done
			gaps = append(gaps, fmt.Sprintf("offsets %d to %d of partition %d", done, first-1, partition))
		}
		from := max(at, first)
		if found.Mark.Next[partition] = from; !has {
			found.Mark.Next[partition] = max(marked, first)
		}
		if from > end { // the client goes back when it notices
			from = first
		}
		if *found.Unread += end - from; from == end {
			continue
		}
		stamp, size := c.peek(ctx, about, partition, from)
		if dated = dated && !stamp.IsZero(); found.Oldest.IsZero() || stamp.Before(found.Oldest) {
			found.Oldest = stamp
		}
		if mostBytes > 0 {
			found.Filled = max(found.Filled, float64(end-from)*size/mostBytes)
		}
	}
	if !dated {
		found.Oldest = time.Time{}
	}
	if len(gaps) > mostNamed {
		gaps = append(gaps[:mostNamed], "others")
	}
	// Earlier releases leave a group before the markers at a partition's end.
	found.Gap.Where, found.Gap.Doubtful = strings.Join(gaps, ", "), last.Topic == ""
	return found, nil
}

// membersOf returns nil unless the broker describes the group in the classic way.
func (c *connection) membersOf(ctx context.Context, group string) *int {
	all, err := c.admin.DescribeGroups(ctx, group)
	if one := all[group]; err == nil && one.Err == nil && one.State != "Dead" {
		return new(len(one.Members))
	}
	return nil
}

// peek returns the timestamp of the batch that has an offset, and the bytes that it takes for each record. Both are zero if the broker does
// not give it. Only the first partition of a request gets a batch that exceeds the limit (KIP-74), so each has a request of its own.
func (c *connection) peek(ctx context.Context, topic kadm.TopicDetail, partition int32, offset int64) (stamp time.Time, size float64) {
	request, of, at := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	at.Partition, at.FetchOffset, at.PartitionMaxBytes = partition, offset, 1
	of.Topic, of.TopicID, of.Partitions = topic.Topic, topic.ID, append(of.Partitions, at)
	request.MaxBytes, request.Topics = 1, append(request.Topics, of)
	answer, err := request.RequestWith(ctx, c.client.Broker(int(topic.Partitions[partition].Leader)))
	if err != nil || len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
		return stamp, 0
	}
	var batch kmsg.RecordBatch
	const format, brokersTime, deleteHorizon = 2, 1 << 3, 1 << 6 // https://kafka.apache.org/documentation/#recordbatch
	if batch.ReadFrom(answer.Topics[0].Partitions[0].RecordBatches) != nil || batch.Magic != format {
		return stamp, 0
	}
	millis := batch.FirstTimestamp
	if batch.Attributes&brokersTime != 0 {
		millis = batch.MaxTimestamp
	} else if batch.Attributes&deleteHorizon != 0 { // the cleaner has put there when the batch's tombstones may go (KIP-534)
		options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: offset}
		read, _ := kgo.ProcessFetchPartition(options, &answer.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if millis = 0; len(read.Records) > 0 {
			millis = read.Records[0].Timestamp.UnixMilli()
		}
	}
	if millis > 0 {
		stamp = time.UnixMilli(millis)
	}
	return stamp, float64(batch.Length) / float64(batch.LastOffsetDelta+1)
}

// describe returns the zero value for a topic that is missing.
func (c *connection) describe(ctx context.Context, topic string) (kadm.TopicDetail, error) {
	all, err := c.admin.ListTopics(ctx, topic)
	if err = cmp.Or(err, all.Error()); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return kadm.TopicDetail{}, nil
	} else if err != nil {
		return kadm.TopicDetail{}, fmt.Errorf("look up the topic: %w", err)
	}
	return all[topic], nil
}
