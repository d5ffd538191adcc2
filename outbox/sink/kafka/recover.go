package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/outbox"
)

const (
	// firstLookBack is how many records are read first when a bucket's numbers are looked for.
	firstLookBack = 100
	// readTimeout allows for a compacted partition, and for a transaction left open by a killed process
	// of another outbox.
	readTimeout = time.Minute
)

// recover ends any open transaction of this or an earlier producer of the bucket, and finds out what is published.
func (b *bucket) recover(ctx context.Context) error {
	if b.committing { // the client refuses to abort what may be committed (franz-go, EndTransaction)
		if err := ping(ctx, b.client); err != nil {
			return err
		}
		if err := b.sendCommit(ctx); b.committing {
			return b.over(err)
		}
	}
	if b.dirty {
		if err := b.abort(); err != nil {
			return err
		}
	}
	// The first transaction of a producer fences the earlier ones; whatever they have committed
	// is before this record.
	b.transaction++
	records := []kgo.Record{{Topic: b.config.Numbers, Key: []byte(b.key + "/owner"), Value: make(numbers).encode(b.epoch, b.transaction)}}
	answers, err := b.run(ctx, records)
	if err != nil {
		return err
	}
	if answers[0] != nil {
		return b.noNumbers(answers[0])
	}
	found, err := b.readBack(ctx, &records[0])
	if err != nil {
		return err
	}
	if err := b.checkUnchanged(found, &records[0]); err != nil {
		return err
	}
	return b.learn(found)
}

// learn applies the bucket's last record of numbers.
func (b *bucket) learn(found *kgo.Record) (err error) {
	defer func() {
		if err == nil {
			b.unsure, b.resumed = nil, true
		}
	}()
	if found == nil {
		return nil
	}
	known, epoch, transaction, err := decode(found.Value)
	switch {
	case err != nil:
		return b.noNumbers(err)
	case epoch > b.epoch:
		return fmt.Errorf("%w: it has published", outbox.ErrFenced)
	case !b.resumed: // a former owner's, or this one's before it was fenced
		b.numbers = known
		b.transaction = max(b.transaction, transaction) // no number twice: see unsureAt
	case len(b.unsure) > 0 && transaction == b.unsureAt:
		b.numbers = b.numbers.with(b.unsure, false, 0) // its commit has succeeded after all
	}
	return nil
}

// readBack returns the bucket's last record of numbers before the marker; nil when there is
// none.
func (b *bucket) readBack(ctx context.Context, marker *kgo.Record) (*kgo.Record, error) {
	for back := int64(firstLookBack); ; back *= 10 {
		from := max(0, marker.Offset-back)
		found, err := b.readFrom(ctx, from, marker)
		if err != nil {
			return nil, b.noNumbers(fmt.Errorf("read: %w", err))
		}
		if found != nil || from == 0 {
			return found, nil
		}
	}
}

// readFrom fetches by itself, since a consuming client would need connections of its own.
func (b *bucket) readFrom(ctx context.Context, from int64, marker *kgo.Record) (found *kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		var records []*kgo.Record
		if records, from, err = b.fetch(ctx, marker.Partition, from); err != nil && (!kerr.IsRetriable(err) || !deadline.Sleep(ctx, metadataMinAge)) {
			return nil, err
		}
		for _, record := range records {
			if record.Offset >= marker.Offset {
				return found, nil
			}
			if string(record.Key) == b.key {
				found = record
			}
		}
	}
}

// fetch returns committed records of the topic of numbers, and the offset at which to go on.
func (b *bucket) fetch(ctx context.Context, partition int32, from int64) (_ []*kgo.Record, next int64, _ error) {
	const committed, waitMillis, mostBytes = 1, 50, 1 << 20
	admin, name := kadm.NewClient(b.shared), b.config.Numbers
	known, err := admin.Metadata(ctx, name)
	if err = cmp.Or(err, known.Topics.Error()); err != nil {
		return nil, from, err
	}
	place, has := known.Topics[name].Partitions[partition]
	if !has || place.Leader < 0 {
		return nil, from, kerr.LeaderNotAvailable
	}
	request, topic, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, from, mostBytes
	topic.Topic, topic.TopicID, topic.Partitions = name, known.Topics[name].ID, []kmsg.FetchRequestTopicPartition{part}
	request.Topics, request.IsolationLevel, request.MinBytes, request.MaxWaitMillis = []kmsg.FetchRequestTopic{topic}, committed, 1, waitMillis
	answer, err := request.RequestWith(ctx, b.shared.Broker(int(place.Leader)))
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil || len(answer.Topics) == 0 || len(answer.Topics[0].Partitions) == 0 {
		return nil, from, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: name, Partition: partition}
	fetched, next := kgo.ProcessFetchPartition(options, &answer.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if errors.Is(fetched.Err, kerr.OffsetOutOfRange) { // an administrator has deleted the oldest records
		starts, err := admin.ListStartOffsets(ctx, name)
		if start := starts[name][partition].Offset; err == nil && start > from {
			return nil, start, nil
		}
	}
	return fetched.Records, max(from, next), fetched.Err
}
