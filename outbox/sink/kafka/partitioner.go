package kafka

import "github.com/twmb/franz-go/pkg/kgo"

// partitioner sends all of a bucket's records in the numbers topic to one partition, whatever their key,
// because a new owner reads only that one. It is stable while the topic has at least its original partitions.
type partitioner struct {
	kgo.Partitioner
	numbers string
}

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	if topic != p.numbers {
		return p.Partitioner.ForTopic(topic)
	}
	return byBucket{}
}

// byBucket finds the bucket in a record's [pinned] context. A message that a program sends to that topic has none.
type byBucket struct{}

func (byBucket) RequiresConsistency(*kgo.Record) bool { return true }

func (byBucket) Partition(record *kgo.Record, partitions int) int {
	to, _ := record.Context.(pinned)
	return to.partition % partitions
}
