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
	needsKey bool // the user's partitioner may not
	logger   func() *slog.Logger
	warned   *sync.Map // by text and topic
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
	} else if !is && record.Key == nil && partitions > 1 && t.of.needsKey {
		t.of.warnOnce(noKey, record.Topic, "partitions", partitions)
	}
	if inner, is := t.inner.(kgo.TopicBackupPartitioner); is {
		return inner.PartitionByBackup(record, partitions, backup)
	}
	return t.inner.Partition(record, partitions)
}

const noKey = "outbox: messages without an ordering key go to a topic of several partitions, and may be read in any order. " +
	"If order matters, set outbox.Config.Key or the metadata outbox.MetadataKey"

func (c choosing) warnOnce(text, topic string, more ...any) {
	if _, before := c.warned.Load([2]string{text, topic}); before {
		return
	}
	if _, before := c.warned.LoadOrStore([2]string{text, topic}, true); !before {
		c.logger().Warn(text, append([]any{"topic", topic}, more...)...)
	}
}
