package databases_test

import (
	"fmt"
	"testing"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
)

func TestPartitioners_PutAKeyWhereTheClientsDo(t *testing.T) {
	t.Parallel()
	ofKafkaGo := func(balancer kafkago.Balancer) func([]byte, int) int {
		return func(key []byte, count int) int {
			partitions := make([]int, count)
			for i := range partitions {
				partitions[i] = i
			}
			return balancer.Balance(kafkago.Message{Key: key}, partitions...)
		}
	}
	ofSarama := func(construct sarama.PartitionerConstructor) func([]byte, int) int {
		return func(key []byte, count int) int {
			chosen, err := construct("orders").Partition(&sarama.ProducerMessage{Key: sarama.ByteEncoder(key)}, int32(count))
			require.NoError(t, err)
			return int(chosen)
		}
	}
	for name, row := range map[string]struct {
		ours   kgo.Partitioner
		theirs func(key []byte, count int) int
	}{
		"kafka-go Hash":          {sink.HashPartitioner(), ofKafkaGo(&kafkago.Hash{})},
		"kafka-go ReferenceHash": {sink.ReferenceHashPartitioner(), ofKafkaGo(&kafkago.ReferenceHash{})},
		"kafka-go CRC32":         {sink.CRC32Partitioner(), ofKafkaGo(kafkago.CRC32Balancer{})},
		"kafka-go Murmur2":       {kgo.UniformBytesPartitioner(1, true, true, nil), ofKafkaGo(kafkago.Murmur2Balancer{})},
		"sarama's default":       {sink.HashPartitioner(), ofSarama(sarama.NewConfig().Producer.Partitioner)},
		"sarama's reference":     {sink.ReferenceHashPartitioner(), ofSarama(sarama.NewReferenceHashPartitioner)},
		"sarama as librdkafka":   {sink.CRC32Partitioner(), ofSarama(sarama.NewConsistentCRCHashPartitioner)},
	} {
		for i := range 2000 {
			record, count := &kgo.Record{Key: fmt.Append(nil, "order-", i)}, 1+i%37
			ours, chosen := row.ours.ForTopic("orders"), 0
			if backed, is := ours.(kgo.TopicBackupPartitioner); is {
				chosen = backed.PartitionByBackup(record, count, nil)
			} else {
				chosen = ours.Partition(record, count)
			}
			require.Equal(t, row.theirs(record.Key, count), chosen, name)
		}
	}
}
