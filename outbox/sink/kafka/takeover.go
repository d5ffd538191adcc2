package kafka

import (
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

// A producer needs three connections of its own, and managed brokers admit few in a second. So a takeover only fences the former
// owner, through the client that all buckets share. The bucket's producer connects for its first page.
//
// Invariant: that producer publishes only if nobody has published for the bucket since the takeover. The relay marks only
// its first window as inherited, so what another has published from a later one would be sent again.

// fence is what a takeover has found.
type fence struct {
	// producer is the ID that the coordinator has given out, with its epoch. They are -1 before that.
	producer int64
	epoch    int16
	// partition is the bucket's in the topic of numbers, and end the next offset there.
	partition int32
	end       int64
	stands    bool // the takeover has succeeded
	confirmed bool // no other had followed it when the producer began to connect
}

// askAgainAfter is the pause while a transaction ends, or a partition has no leader.
const askAgainAfter = 20 * time.Millisecond

// takeOver aborts the former owner's open transaction, and makes the broker refuse its later ones.
func (b *bucket) takeOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.config.PublishTimeout)
	defer cancel()
	b.fence = &fence{producer: -1, epoch: -1}
	if err := b.raiseEpoch(ctx); err != nil {
		return err
	}
	ends, err := kadm.NewClient(b.shared).ListEndOffsets(ctx, b.config.Numbers)
	partitions := ends[b.config.Numbers]
	if err == nil && len(partitions) == 0 {
		err = kerr.UnknownTopicOrPartition
	}
	if err != nil {
		return b.noNumbers(err)
	}
	b.fence.partition = int32(b.number % len(partitions)) //nolint:gosec // there are 16 buckets
	own, has := partitions[b.fence.partition]
	if !has || own.Err != nil {
		return b.noNumbers(errors.Join(own.Err, ends.Error()))
	}
	b.fence.end, b.fence.stands = own.Offset, true
	return nil
}

// raiseEpoch fails if another has done that since its last call; see KIP-360.
func (b *bucket) raiseEpoch(ctx context.Context) error {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.ProducerID, request.ProducerEpoch = &b.id, b.fence.producer, b.fence.epoch
	request.TransactionTimeoutMillis = int32((transactionPages * b.config.PublishTimeout).Milliseconds()) //nolint:gosec // as the client does
	for {
		answer, err := request.RequestWith(ctx, b.shared)
		if err == nil {
			err = kerr.ErrorForCode(answer.ErrorCode)
		}
		if err == nil {
			b.fence.producer, b.fence.epoch = answer.ProducerID, answer.ProducerEpoch
			return nil
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) && !kerr.IsRetriable(err) || !deadline.Sleep(ctx, askAgainAfter) {
			return b.over(fmt.Errorf("wait for the last transaction: %w", forbidden(err, "transactional ids that begin with "+b.config.IDPrefix, kadm.OpWrite)))
		}
	}
}

// connect readies the bucket's own producer.
func (b *bucket) connect(ctx context.Context) error {
	if b.fence != nil && !b.fence.confirmed {
		brief, cancel := context.WithTimeout(ctx, b.config.PublishTimeout)
		defer cancel()
		if err := b.raiseEpoch(brief); err != nil { // or the producer would fence a later owner
			return err
		}
		b.fence.confirmed = true
	}
	return b.recover(ctx)
}

// checkUnchanged is given the bucket's last record of numbers, or nil, and the producer's first record.
func (b *bucket) checkUnchanged(found, marker *kgo.Record) error {
	if b.resumed || b.fence == nil || marker.Partition == b.fence.partition && (found == nil || found.Offset < b.fence.end) {
		return nil
	}
	return fmt.Errorf("%w: another has published since the takeover", outbox.ErrFenced)
}
