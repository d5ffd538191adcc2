package kafka

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/destination"
)

// Destination names the seed brokers, and the cluster's ID if it answers; see [destination.Named].
func (c *connection) Destination(ctx context.Context) destination.Broker {
	said, _ := c.admin.BrokerMetadata(ctx)
	return destination.Broker{
		Kind: destination.Kafka, Hosts: destination.Hosts(strings.Join(c.config.Sink.Brokers, ",")), Cluster: said.Cluster,
		OwnPartitions: c.config.Sink.Partitioner != nil,
	}
}

// HasReadSince compares a group's committed offsets with those of the first records after a time; see horizon.Positioned. Producers
// stamp their records, so a partition that has one from the future proves nothing.
func (c *connection) HasReadSince(ctx context.Context, group, topic string, since time.Time) bool {
	committed, err := c.admin.FetchOffsets(ctx, group)
	if err != nil {
		return false
	}
	firsts, _ := c.admin.ListOffsetsAfterMilli(ctx, since.UnixMilli(), topic) // a partition that fails is left out below
	futures, _ := c.admin.ListOffsetsAfterMilli(ctx, time.Now().UnixMilli(), topic)
	for partition, at := range committed[topic] {
		first, has := firsts.Lookup(topic, partition)
		future, knows := futures.Lookup(topic, partition)
		if has && knows && errors.Join(at.Err, first.Err, future.Err) == nil && first.Offset >= 0 && first.Offset < at.At && future.Offset >= at.At {
			return true
		}
	}
	return false
}
