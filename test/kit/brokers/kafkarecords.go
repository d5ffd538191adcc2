//go:build !nokafka

package brokers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// KafkaRecords returns what is committed in a topic, in the order of each partition. It waits for
// transactions that are open.
func KafkaRecords(ctx context.Context, admin *kadm.Client, brokers []string, topic string) (records []*kgo.Record, err error) {
	left, err := committedEnds(ctx, admin, topic)
	if err != nil {
		return nil, err
	}
	// Marks of transactions have offsets too, so they are read as well, to know the end.
	reader, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for len(left) > 0 {
		fetched := reader.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return nil, err
		}
		for record := range fetched.RecordsAll() {
			if !record.Attrs.IsControl() {
				records = append(records, record)
			}
			if record.Offset+1 >= left[record.Partition] {
				delete(left, record.Partition)
			}
		}
	}
	return records, nil
}

// committedEnds are the ends of the partitions that are not empty. A broker answers a commit
// before the partitions know of it, so it waits until nothing in them is undecided.
func committedEnds(ctx context.Context, admin *kadm.Client, topic string) (map[int32]int64, error) {
	for {
		all, err := admin.ListEndOffsets(ctx, topic)
		if err := errors.Join(err, all.Error()); err != nil {
			return nil, err
		}
		committed, err := admin.ListCommittedOffsets(ctx, topic)
		if err := errors.Join(err, committed.Error()); err != nil {
			return nil, err
		}
		if ends := offsets(committed); maps.Equal(ends, offsets(all)) {
			return ends, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("a transaction stays open: %w\n%s", ctx.Err(), openTransactions(context.WithoutCancel(ctx), admin, topic))
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// openTransactions says what the partitions and the coordinator know. One that only a partition knows hangs for good (KIP-664).
func openTransactions(ctx context.Context, admin *kadm.Client, topic string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var said strings.Builder
	open := make(map[int64]bool)
	producers, noProducers := admin.DescribeProducers(ctx, kadm.TopicsSet{topic: nil})
	producers.EachProducer(func(one kadm.DescribedProducer) {
		if one.CurrentTxnStartOffset >= 0 {
			open[one.ProducerID] = true
			fmt.Fprintf(&said, "in a partition: %+v\n", one)
		}
	})
	transactions, noTransactions := admin.DescribeTransactions(ctx)
	transactions.Each(func(one kadm.DescribedTransaction) {
		if open[one.ProducerID] {
			fmt.Fprintf(&said, "at the coordinator: %+v\n", one)
		}
	})
	if err := errors.Join(noProducers, noTransactions); err != nil {
		fmt.Fprintln(&said, err)
	}
	return said.String()
}

func offsets(listed kadm.ListedOffsets) map[int32]int64 {
	ends := make(map[int32]int64)
	listed.Each(func(one kadm.ListedOffset) {
		if one.Offset > 0 {
			ends[one.Partition] = one.Offset
		}
	})
	return ends
}
