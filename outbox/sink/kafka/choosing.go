package kafka

import (
	"context"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pinned is the context of a redriven record, which returns to its partition: its producer may have used another
// partitioner than this sink.
type pinned struct {
	context.Context //nolint:containedctx // it is a context
	partition       int
}

// choosing is a partitioner that respects pinned records. It also warns of records without a key.
type choosing struct {
	kgo.Partitioner
	logger func() *slog.Logger // nil if the partitioner is the user's, which may not need a key
	warned *sync.Map           // topics
}

func (c choosing) ForTopic(topic string) kgo.TopicPartitioner {
	inner := c.Partitioner.ForTopic(topic)
	chooser := topicChoosing{c, inner}
	// The client asks twice for a record that begins a batch if the partitioner has this method.
	if batches, is := inner.(kgo.TopicPartitionerOnNewBatch); is {
		return struct {
			topicChoosing
			kgo.TopicPartitionerOnNewBatch
		}{chooser, batches}
	}
	return chooser
}

type topicChoosing struct {
	of    choosing
	inner kgo.TopicPartitioner
}

func (t topicChoosing) RequiresConsistency(record *kgo.Record) bool {
	_, is := record.Context.(pinned)
	return is || t.inner.RequiresConsistency(record)
}

// Partition is never called: the client prefers PartitionByBackup.
func (t topicChoosing) Partition(record *kgo.Record, partitions int) int {
	return t.inner.Partition(record, partitions)
}

func (t topicChoosing) PartitionByBackup(record *kgo.Record, partitions int, backup kgo.TopicBackupIter) int {
	if to, is := record.Context.(pinned); is && to.partition < partitions {
		return to.partition
	} else if !is && record.Key == nil && partitions > 1 {
		t.of.warnOfNoKey(record.Topic, partitions)
	}
	if inner, is := t.inner.(kgo.TopicBackupPartitioner); is {
		return inner.PartitionByBackup(record, partitions, backup)
	}
	return t.inner.Partition(record, partitions)
}

func (c choosing) warnOfNoKey(topic string, partitions int) {
	if c.logger == nil {
		return
	}
	if _, before := c.warned.Load(topic); before {
		return
	}
	if _, before := c.warned.LoadOrStore(topic, true); !before {
		c.logger().Warn("outbox: messages without an ordering key go to a topic of several partitions, and may be read in any order. "+
			"If order matters, set outbox.Config.Key or the metadata outbox.MetadataKey", "topic", topic, "partitions", partitions)
	}
}
