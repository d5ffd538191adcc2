package kafka

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// HashPartitioner is a [Config].Partitioner that puts a key where kafka-go's Hash, sarama's default partitioner (and so
// watermill-kafka) and librdkafka's fnv1a put it.
func HashPartitioner() kgo.Partitioner {
	return kgo.StickyKeyPartitioner(kgo.SaramaCompatHasher(fnv32a))
}

// ReferenceHashPartitioner is a [Config].Partitioner that puts a key where kafka-go's ReferenceHash and sarama's
// NewReferenceHashPartitioner put it.
func ReferenceHashPartitioner() kgo.Partitioner {
	return kgo.StickyKeyPartitioner(kgo.KafkaHasher(fnv32a))
}

// CRC32Partitioner is a [Config].Partitioner that puts a key where kafka-go's CRC32Balancer and librdkafka's default,
// consistent_random, put it. confluent-kafka-go uses librdkafka.
func CRC32Partitioner() kgo.Partitioner {
	return kgo.StickyKeyPartitioner(func(key []byte, partitions int) int { return int(crc32.ChecksumIEEE(key) % uint32(partitions)) })
}

func fnv32a(key []byte) uint32 {
	sum := fnv.New32a()
	_, _ = sum.Write(key) // never fails
	return sum.Sum32()
}
