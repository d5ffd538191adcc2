package kafka

import "github.com/twmb/franz-go/pkg/kgo"

// partitioner sends each record in the numbers topic to the partition that its bucket has chosen, whatever the program's partitioner says.
type partitioner struct {
	kgo.Partitioner
	numbers string
}

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	if topic == p.numbers {
		return kgo.ManualPartitioner().ForTopic(topic)
	}
	return p.Partitioner.ForTopic(topic)
}
