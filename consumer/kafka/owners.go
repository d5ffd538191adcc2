package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka does not count deliveries, so a record that kills its process would look new each time. The metadata of a
// partition's offset tells instead whether its last owner left in order. That costs one commit when a member takes a
// partition over, and one when it leaves.

// leftInOrder is that metadata. Every other commit has the member's ID there.
const leftInOrder = "oncebox: left in order"

// lastOwners knows of the assigned partitions whose last owner may have died, and the offsets at which they were left.
type lastOwners struct{ died, committed sync.Map } // by partition

// fetched reads the offsets of a new assignment, and returns its partitions.
func (o *lastOwners) fetched(offsets *kmsg.OffsetFetchResponse) (partitions []int32) {
	for _, group := range offsets.Groups { // one, also from an old broker
		for _, topic := range group.Topics { // one
			for _, one := range topic.Partitions {
				o.died.Store(one.Partition, one.Offset >= 0 && (one.Metadata == nil || *one.Metadata != leftInOrder))
				o.committed.Store(one.Partition, one.Offset)
				partitions = append(partitions, one.Partition)
			}
		}
	}
	return partitions
}

// takeOver is called before the first record of a partition is delivered. It reports whether the last owner may have
// died, and makes sure that the next one finds out whether this one has.
func (o *lastOwners) takeOver(ctx context.Context, at *marks, first *kgo.Record) (died bool) {
	if found, _ := o.died.Load(at.partition); found == true {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	at.client.CommitOffsetsSync(ctx, at.at(first, false), nil) // after a failure, one death may go unnoticed
	return false
}

// leave commits the offsets of partitions again, with the word that none of their records is running. If that fails, the
// next owner is careful in vain.
func leave(ctx context.Context, client *kgo.Client, topic string, partitions []int32) {
	committed, left := client.CommittedOffsets()[topic], make(map[int32]kgo.EpochOffset)
	for _, partition := range partitions {
		if offset, has := committed[partition]; has && offset.Offset >= 0 {
			left[partition] = offset
		}
	}
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, one := range request.Topics {
			for i := range one.Partitions {
				one.Partitions[i].Metadata = kmsg.StringPtr(leftInOrder)
			}
		}
		return nil
	})
	client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{topic: left}, nil)
}
