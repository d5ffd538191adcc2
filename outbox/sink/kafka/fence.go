package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/outbox"
)

// The package's documentation has the argument for what this file does.

const (
	// ownerSuffix follows the bucket's key in that of a marker.
	ownerSuffix = "/owner"
	// The headers of a marker or a record of numbers: its transactional ID, and a random name for each takeover. Records from before v0.7.0 have neither.
	headerTransaction, headerOwner = "oncebox_transaction", "oncebox_owner"
)

var errOvertaken = fmt.Errorf("%w: another has written to the topic of numbers", outbox.ErrFenced)

// position is how far a bucket's partition of the topic of numbers is known to have nothing from another owner.
type position struct {
	next int64
	// producer has written the record before next, or is -1.
	producer int64
	at       time.Time
}

func headerOf(record *kgo.Record, name string) string {
	if at := slices.IndexFunc(record.Headers, func(one kgo.RecordHeader) bool { return one.Key == name }); at >= 0 {
		return string(record.Headers[at].Value)
	}
	return ""
}

func (b *bucket) isAbout(record *kgo.Record) bool {
	return strings.TrimSuffix(string(record.Key), ownerSuffix) == b.key
}

// takeOver writes the marker, and learns what was published.
func (b *bucket) takeOver(ctx context.Context, number int) error {
	brief, cancel := context.WithTimeout(ctx, b.sink.config.PublishTimeout)
	defer cancel()
	topic, err := b.sink.numbersTopic(brief)
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // a restart would make it too
		b.sink.config.logger().WarnContext(ctx, "outbox: the topic of numbers is gone, and is made again: messages that were being published may be sent twice",
			"topic", b.sink.config.Numbers)
		if err = prepareNumbers(brief, b.sink.config, b.sink.shared); err == nil {
			topic, err = b.sink.numbersTopic(brief)
		}
	}
	if err != nil {
		return b.noNumbers(err)
	}
	b.partition = int32(number % max(len(topic.Partitions), 1)) //nolint:gosec // there are 16 buckets
	if _, err := b.commit(ctx, b.usual(), nil, nil); err != nil {
		return err
	}
	const firstLookBack = 100
	var found *kgo.Record
	for back, marker := int64(firstLookBack), b.seen.next-1; found == nil; back *= 10 {
		err := b.readCommitted(ctx, &span{partition: b.partition, from: max(0, marker-back), to: marker, visit: func(record *kgo.Record) {
			if string(record.Key) == b.key {
				found = record
			}
		}})
		if b.resumed = err == nil && found == nil && back >= marker; err != nil || b.resumed {
			return err
		}
	}
	known, epoch, transaction, err := decode(found.Value)
	if err != nil {
		return b.noNumbers(err)
	} else if epoch > b.epoch {
		return fmt.Errorf("%w: it has published", outbox.ErrFenced)
	}
	b.numbers, b.transaction, b.resumed = known, max(b.transaction, transaction), true
	return nil
}

// checkOwners is called when the parts' records are stored. It marks each bucket as lost that has had another owner before its record,
// and fails each part for which that is unknown.
func (t *Transactional) checkOwners(ctx context.Context, parts []*part) {
	gaps := make([]*span, len(parts))
	for i, one := range parts {
		b, own := one.of, one.numbers()
		gaps[i] = new(span)
		switch gap := own.Offset - b.seen.next; {
		case !b.resumed: // it is the marker
		case gap < 0: // the topic was made again
			b.lost = true
		case gap == 1 && own.ProducerID == b.seen.producer: // that is the end of the producer's last transaction
		default:
			gaps[i] = b.gapTo(own.Offset)
		}
	}
	err := t.read(ctx, gaps, nil)
	for i, one := range parts {
		if own := one.numbers(); gaps[i].isRead() {
			one.of.seen = position{next: own.Offset + 1, producer: own.ProducerID, at: time.Now()}
		} else {
			one.answers[len(one.answers)-1] = fmt.Errorf("read: %w", err)
		}
	}
}

// gapTo returns the unchecked records before an offset. If some were deleted, one of them may have been a marker.
func (b *bucket) gapTo(end int64) *span {
	return &span{
		partition: b.partition, from: b.seen.next, to: end,
		visit: func(record *kgo.Record) {
			isDoomed := string(record.Key) == b.key // unless its marker is here too, its own check finds this owner's
			b.lost = b.lost || b.isAbout(record) && headerOf(record, headerOwner) != b.name && !isDoomed
		},
		deleted: func() { b.lost = true },
	}
}

// idleAfter is when a bucket's gap may have grown long, since other outboxes write there too.
const idleAfter = 10 * time.Second

// catchUp checks the gap of an idle bucket outside a transaction, so that no round waits for that.
func (b *bucket) catchUp(ctx context.Context) {
	if time.Since(b.seen.at) < idleAfter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	gap := b.gapTo(toEnd)
	_ = b.sink.read(ctx, []*span{gap}, nil) // checkOwners reads what is left
	if gap.from > b.seen.next {
		b.seen.next, b.seen.producer = gap.from, -1
	}
}

// settle finds out whether the commit of the bucket's unsure messages has succeeded after all.
func (b *bucket) settle(ctx context.Context) (committed bool, _ error) {
	if away := ping(ctx, b.sink.shared); away != nil {
		return false, away
	}
	err := b.readCommitted(ctx, &span{
		partition: b.partition, from: b.unsure.offset, to: b.unsure.offset + 1,
		visit: func(record *kgo.Record) { committed = headerOf(record, headerOwner) == b.name }, deleted: func() { b.lost = true },
	})
	if err != nil {
		return false, err
	}
	if committed {
		b.numbers = b.numbers.with(b.unsure.messages, false, 0)
	}
	b.unsure = nil
	return committed, nil
}

const (
	// readTimeout allows for a compacted partition, and for a transaction left open by a killed process of another outbox.
	readTimeout = time.Minute
	// abortAfter lets a transaction that has committed be marked so. Its producer may be working for other buckets by now.
	abortAfter = 250 * time.Millisecond
	// tellAfter is longer than the transactions of a healthy relay.
	tellAfter = 2 * time.Second
)

// readCommitted reads what has committed. It aborts an open transaction of the bucket that is in its way.
func (b *bucket) readCommitted(ctx context.Context, of *span) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	of.committed = true
	oldest, since, began := int64(-1), time.Now(), time.Now()
	abort := func(record *kgo.Record) {
		if id := headerOf(record, headerTransaction); b.isAbout(record) && id != "" {
			_ = b.sink.raiseEpoch(ctx, id, 0) // otherwise it times out
		} else if !b.isAbout(record) && time.Since(began) > tellAfter && b.sink.toldOfNeighbour.CompareAndSwap(false, true) {
			b.sink.config.logger().WarnContext(ctx, "outbox: publishing waits until an open transaction of another outbox has timed out",
				"topic", b.sink.config.Numbers, "next", "to keep outboxes apart, give each its own topic in the sink's Numbers")
		}
	}
	err := b.sink.read(ctx, []*span{of}, func() {
		if of.stable != oldest {
			oldest, since = of.stable, time.Now()
		} else if time.Since(since) > abortAfter {
			_ = b.sink.fetch(ctx, []*span{{partition: of.partition, from: oldest, to: oldest + 1, visit: abort}}) // likewise
			oldest = -1
		}
	})
	if err != nil {
		return b.noNumbers(fmt.Errorf("read: %w", err))
	}
	return nil
}

// askAgainAfter is the pause while a transaction ends, or a partition has no leader.
const askAgainAfter = 10 * time.Millisecond

// raiseEpoch aborts the open transaction of an ID, and makes the broker refuse its producer from now on. If that transaction has not
// ended within patience, the error is kerr.ConcurrentTransactions.
func (t *Transactional) raiseEpoch(ctx context.Context, id string, patience time.Duration) error {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID = &id
	request.TransactionTimeoutMillis = int32(t.config.transactionTimeout().Milliseconds()) //nolint:gosec // as the client does
	for began := time.Now(); ; {
		answer, err := request.RequestWith(ctx, t.shared)
		if err == nil {
			if err = kerr.ErrorForCode(answer.ErrorCode); err == nil {
				return nil
			}
		}
		waits := kerr.IsRetriable(err)
		if errors.Is(err, kerr.ConcurrentTransactions) {
			waits = time.Since(began) < patience
		}
		if !waits || !deadline.Sleep(ctx, askAgainAfter) {
			return fmt.Errorf("wait for the last transaction: %w", forbidden(err, "transactional ids that begin with "+t.config.IDPrefix, kadm.OpWrite))
		}
	}
}
