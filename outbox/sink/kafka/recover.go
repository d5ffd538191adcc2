package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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
	return b.learn(found)
}

// learn applies the bucket's last record of numbers.
func (b *bucket) learn(found []byte) (err error) {
	defer func() {
		if err == nil {
			b.unsure, b.resumed = nil, true
		}
	}()
	if found == nil {
		return nil
	}
	known, epoch, transaction, err := decode(found)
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
func (b *bucket) readBack(ctx context.Context, marker *kgo.Record) ([]byte, error) {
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

func (b *bucket) readFrom(ctx context.Context, from int64, marker *kgo.Record) (found []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	options := append([]kgo.Opt{kgo.SeedBrokers(b.config.Brokers...), kgo.MetadataMinAge(metadataMinAge)}, b.config.Options...)
	reader, err := kgo.NewClient(append(options,
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{marker.Topic: {marker.Partition: kgo.NewOffset().At(from)}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)...)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for {
		fetched := reader.PollFetches(ctx)
		if err := fetched.Err0(); err != nil {
			return nil, err
		}
		for _, fault := range fetched.Errors() {
			return nil, fault.Err
		}
		for record := range fetched.RecordsAll() {
			if record.Offset >= marker.Offset {
				return found, nil
			}
			if string(record.Key) == b.key {
				found = record.Value
			}
		}
	}
}
