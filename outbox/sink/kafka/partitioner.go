package kafka

import "github.com/twmb/franz-go/pkg/kgo"

// partitioner sends all of a bucket's records in the numbers topic to one partition, whatever their key,
// because a new owner reads only that one. It is stable while the topic has at least its original partitions.
type partitioner struct {
	kgo.Partitioner
	numbers string
	bucket  int
}

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	if topic != p.numbers {
		return p.Partitioner.ForTopic(topic)
	}
	return fixed(p.bucket)
}

type fixed int

func (fixed) RequiresConsistency(*kgo.Record) bool { return true }

func (f fixed) Partition(_ *kgo.Record, partitions int) int { return int(f) % partitions }
