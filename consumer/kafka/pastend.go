package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pastEnd holds the partitions whose committed offset lies past their end, as after a topic was made again. If such an offset has no leader
// epoch, like those that Sarama and Kafka's tools commit, the client would start at the end, and pass all that the partition has.
type pastEnd struct{ partitions sync.Map }

// find notes those among newly assigned partitions.
func (p *pastEnd) find(ctx context.Context, client *kgo.Client, topic string, committed *kmsg.OffsetFetchResponse) error {
	listEnds := sync.OnceValues(func() (kadm.ListedOffsets, error) { return kadm.NewClient(client).ListEndOffsets(ctx, topic) })
	for _, group := range committed.Groups { // one
		for _, fetched := range group.Topics { // one
			for _, partition := range fetched.Partitions {
				if p.partitions.Delete(partition.Partition); partition.Offset <= 0 || partition.LeaderEpoch >= 0 {
					continue
				}
				ends, err := listEnds()
				end, listed := ends.Lookup(topic, partition.Partition)
				if !listed || end.Err != nil { // an error of another partition does not matter
					return fmt.Errorf("find the end of partition %d: %w", partition.Partition, cmp.Or(end.Err, err, errNotListed))
				}
				if partition.Offset > end.Offset {
					p.partitions.Store(partition.Partition, true)
				}
			}
		}
	}
	return nil
}

var errNotListed = errors.New("the brokers have not listed it")

// startAtOldest is for [kgo.AdjustFetchOffsetsFn], which the client calls after find.
func (p *pastEnd) startAtOldest(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	for _, partitions := range offsets {
		for partition := range partitions {
			if _, isPast := p.partitions.Load(partition); isPast {
				partitions[partition] = kgo.NewOffset().AtStart()
			}
		}
	}
	return offsets, nil
}
