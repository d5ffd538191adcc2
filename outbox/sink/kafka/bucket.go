package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// bucket publishes one bucket under one epoch. Its worker calls it from one goroutine.
//
// Invariant: the producer is never recreated, because a new one would fence a later owner. A producer
// that reconnects keeps its producer epoch, which the broker refuses once there is a later owner.
type bucket struct {
	config Config
	epoch  int64
	number int
	id     string // transactional
	key    string // of its record of numbers
	// client is its producer, which connects when it is first used. shared is the client of all buckets.
	client, shared *kgo.Client
	terms          *topicTerms

	// fence is nil if the producer was readied at the takeover.
	fence *fence

	resumed     bool // what earlier producers have left is known
	numbers     numbers
	transaction int64
	// unsure holds the messages of transaction unsureAt, whose outcome is unknown.
	unsure   []store.Outgoing
	unsureAt int64
	// dirty means that the last transaction has to be aborted before the next begins.
	dirty bool
	// committing means that its commit has had no answer, and has to be sent again first.
	committing bool
}

func newBucket(config Config, shared *kgo.Client, terms *topicTerms, from outbox.Takeover) (*bucket, error) {
	key, id := fmt.Sprintf("%s/%d", from.Origin, from.Bucket), fmt.Sprintf("%s-%s-%d", config.IDPrefix, from.Origin, from.Bucket)
	client, err := kgo.NewClient(config.unbounded().producing(
		kgo.ManualFlushing(), // or the first records are sent alone; a request costs as much as hundreds of records
		kgo.TransactionTimeout(transactionPages*config.PublishTimeout),
		kgo.TransactionalID(id),
		kgo.RecordPartitioner(partitioner{config.Partitioner, config.Numbers, from.Bucket}),
	)...)
	if err != nil {
		return nil, fmt.Errorf("open producer: %w", err)
	}
	return &bucket{config: config, epoch: from.Epoch, number: from.Bucket, id: id, key: key, client: client, shared: shared, terms: terms, numbers: make(numbers)}, nil
}

// publish sends the page's messages that are not published yet.
func (b *bucket) publish(ctx context.Context, page outbox.Page) []error {
	if b.dirty || !b.resumed {
		if err := b.connect(ctx); err != nil {
			return all(page.Messages, err)
		}
	}
	b.numbers.forget(page.Round, page.Inherited)
	results := make([]error, len(page.Messages))
	var messages []store.Outgoing
	var places []int
	for i, one := range page.Messages {
		if !b.numbers.has(one, page.Round) {
			messages, places = append(messages, one), append(places, i)
		}
	}
	for i, err := range b.sendApart(ctx, messages, page.Round) {
		results[places[i]] = err
	}
	return results
}

// sendApart sends first what is beyond doubt, then each key's first message that may be refused, and then the rest of those keys.
func (b *bucket) sendApart(ctx context.Context, messages []store.Outgoing, round int64) []error {
	doubts := b.terms.doubted(ctx, messages, b.config.Topic)
	if doubts == nil {
		return b.send(ctx, messages, round)
	}
	var steps [3][]int
	behind := make(map[string]bool)
	for i, one := range messages {
		step := 0
		if behind[one.Key] {
			step = 2
		} else if doubts[i] {
			step, behind[one.Key] = 1, one.Key != ""
		}
		steps[step] = append(steps[step], i)
	}
	results := all(messages, outbox.ErrNotTried)
	var before []store.Outgoing
	var failed []error
	for _, step := range steps {
		if b.dirty {
			break
		}
		some := make([]store.Outgoing, len(step))
		for i, at := range step {
			some[i] = messages[at]
		}
		before, failed = append(before, some...), append(failed, b.sendBehind(ctx, before, failed, some, round)...)
		for i, at := range step {
			results[at] = failed[len(failed)-len(step)+i]
		}
	}
	return results
}

// send publishes the messages in one transaction, which aborts if any is refused. It then fails those
// that are certainly at fault, or else bisects the messages to isolate the culprit.
func (b *bucket) send(ctx context.Context, messages []store.Outgoing, round int64) []error {
	if len(messages) == 0 {
		return nil
	}
	known := b.numbers.with(messages, true, round)
	refused, err := b.commit(ctx, messages, known)
	if err != nil {
		return all(messages, err)
	}
	if refused == nil {
		b.numbers = known
		return all(messages, nil)
	}
	if len(messages) == 1 {
		return refused
	}
	if slices.ContainsFunc(refused, atFault) {
		for i, err := range refused {
			if !atFault(err) {
				refused[i] = outbox.ErrNotTried
			}
		}
		return refused
	}
	half := len(messages) / 2
	first := b.send(ctx, messages[:half], round)
	if b.dirty {
		return append(first, all(messages[half:], outbox.ErrNotTried)...)
	}
	return append(first, b.sendBehind(ctx, messages[:half], first, messages[half:], round)...)
}

// atFault reports whether an answer is about the message or its topic for sure, and not about others
// of the same batch.
func atFault(err error) bool { return err != nil && !ofBatch(err) }

// sendBehind sends the second half, except for keys that had a failure in the first.
func (b *bucket) sendBehind(ctx context.Context, before []store.Outgoing, failed []error, messages []store.Outgoing, round int64) []error {
	held := make(map[string]bool)
	for i, one := range before {
		if failed[i] != nil && one.Key != "" {
			held[one.Key] = true
		}
	}
	results := make([]error, len(messages))
	var free []store.Outgoing
	var places []int
	for i, one := range messages {
		if held[one.Key] {
			results[i] = outbox.ErrNotTried
			continue
		}
		free, places = append(free, one), append(places, i)
	}
	for i, err := range b.send(ctx, free, round) {
		results[places[i]] = err
	}
	return results
}

// commit publishes messages and their numbers in one transaction. It returns nil, nil on success,
// refused if messages were refused, or an error if the broker or this owner is at fault. After a
// failure nothing is published, unless dirty is set: then the outcome is unknown.
func (b *bucket) commit(ctx context.Context, messages []store.Outgoing, known numbers) (refused []error, _ error) {
	b.transaction++
	records := append(b.config.records(messages), kgo.Record{Topic: b.config.Numbers, Key: []byte(b.key), Value: known.encode(b.epoch, b.transaction)})
	b.unsure, b.unsureAt = messages, b.transaction
	answers, err := b.run(ctx, records)
	if err != nil {
		return nil, err
	}
	b.unsure = nil
	if errors.Join(answers...) == nil {
		return nil, nil
	}
	if answer := answers[len(messages)]; answer != nil {
		return nil, b.noNumbers(answer)
	}
	refused = make([]error, len(messages))
	for i, answer := range answers[:len(messages)] {
		if late(answer) { // and the numbers are stored
			refused[i] = errStuck
			continue
		}
		if refused[i] = classify(answer, records[i].Topic); ofBatch(answer) || oneOf(answer, ofRights) || remade(answer) {
			b.terms.forget(records[i].Topic)
		}
		if errors.Is(refused[i], outbox.ErrOutage) {
			return nil, b.over(answer)
		}
	}
	return refused, nil
}

// run is one transaction of records. It commits when all of them are stored, and aborts
// otherwise; answers then says what became of each. An error says that the transaction as a
// whole failed.
func (b *bucket) run(ctx context.Context, records []kgo.Record) ([]error, error) {
	sending, cancel := context.WithTimeout(ctx, b.config.PublishTimeout)
	defer cancel()
	// Otherwise BeginTransaction could wait forever for a producer ID: Kafka issues none until the
	// previous transaction ends, which it can't while one of its topics lacks replicas.
	if _, _, err := b.client.ProducerID(sending); err != nil {
		if ctx.Err() != nil {
			return nil, gone(ctx)
		}
		err = forbidden(err, "transactional ids that begin with "+b.config.IDPrefix, kadm.OpWrite)
		return nil, b.over(fmt.Errorf("wait for the last transaction: %w", err))
	}
	if err := b.client.BeginTransaction(); err != nil {
		return nil, b.over(err)
	}
	b.dirty = true
	answers := make([]error, len(records)) // the client may write to it when this has returned
	answered, flushed := b.flush(sending, records, answers)
	if !flushed || errors.Join(answers...) != nil {
		if err := b.abort(); err != nil {
			return nil, err
		}
		answered.Wait()
		if ctx.Err() != nil || errors.Join(answers...) == nil { // nil: the answers came after the timeout
			return nil, gone(sending)
		}
		b.forget(records, answers)
		return answers, nil
	}
	if err := b.sendCommit(ctx); err != nil {
		return nil, b.over(err)
	}
	b.dirty = false
	return answers, nil
}

// flush sends the records in portions of at most batchBytes, so that a larger record has a batch of its own. The last one has the
// numbers, and goes with the first portion. After a portion with a failure, the rest is not sent, and has no error.
func (b *bucket) flush(ctx context.Context, records []kgo.Record, answers []error) (answered *sync.WaitGroup, flushed bool) {
	answered = new(sync.WaitGroup)
	send := func(from, to int) {
		produce(ctx, b.client, answered, records[from:to], func(i int, err error) { answers[from+i] = err })
	}
	last := len(records) - 1
	send(last, last+1)
	for from := 0; ; {
		to := from + portion(records[from:last])
		if send(from, to); b.client.Flush(ctx) != nil {
			return answered, false
		}
		if answered.Wait(); to == last || errors.Join(answers...) != nil {
			return answered, true
		}
		from = to
	}
}

// sendCommit outlives ctx: a cancelled call would leave it open what became of the transaction.
func (b *bucket) sendCommit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.config.PublishTimeout)
	defer cancel()
	err := b.client.EndTransaction(ctx, kgo.TryCommit)
	b.committing = err != nil && !oneOf(err, notCommitted)
	return err
}

// gone returns the outage error for a request whose context has ended.
func gone(ctx context.Context) error {
	return fmt.Errorf("%w: no answer: %w", outbox.ErrOutage, context.Cause(ctx))
}

// abort ends the open transaction, if there is one, without publishing.
func (b *bucket) abort() error {
	ctx, cancel := context.WithTimeout(context.Background(), b.config.PublishTimeout)
	defer cancel()
	// If Kafka is down, aborting would be slow, and the client would treat a temporarily rejected password as final.
	if err := ping(ctx, b.client); err != nil {
		return err
	}
	if err := b.client.AbortBufferedRecords(ctx); err != nil {
		return b.over(fmt.Errorf("abort: %w", err))
	}
	if err := b.client.EndTransaction(ctx, kgo.TryAbort); err != nil {
		return b.over(err)
	}
	b.dirty = false
	return nil
}

// forget purges recreated topics from the client, which would keep using their old IDs. No transaction is open.
func (b *bucket) forget(records []kgo.Record, answers []error) {
	var topics []string
	for i, answer := range answers {
		if remade(answer) && !slices.Contains(topics, records[i].Topic) {
			topics = append(topics, records[i].Topic)
		}
	}
	b.client.PurgeTopicsFromProducing(topics...)
}

// noNumbers classifies a failure to store or read numbers.
func (b *bucket) noNumbers(err error) error {
	if oneOf(err, ofMessage) { // too large: in an outage one message is sent at a time
		return fmt.Errorf("%w: topic %s: %w", outbox.ErrOutage, b.config.Numbers, err)
	}
	return b.over(fmt.Errorf("topic %s: %w", b.config.Numbers, forbidden(err, "it", kadm.OpRead, kadm.OpWrite)))
}

// over classifies a producer failure that no message caused. If Kafka is unavailable, the producer
// continues later. Otherwise only this bucket is affected. Reporting that as an outage would make the
// relay blame the messages, since those of other buckets succeed.
func (b *bucket) over(err error) error {
	switch {
	case oneOf(err, ofOwner):
		return fmt.Errorf("%w: %w", outbox.ErrFenced, err)
	case !b.resumed && (b.fence == nil || !b.fence.stands): // in Resume
		return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
	}
	if away := ping(context.Background(), b.client); away != nil {
		return away
	}
	return ended{err}
}

// ended means that a bucket needs a new producer. Its owner must take it over again, and waits until it can.
type ended struct{ error }

func (e ended) Error() string        { return "producer can't go on: " + e.error.Error() }
func (e ended) Unwrap() error        { return e.error }
func (e ended) Is(target error) bool { return target == outbox.ErrFenced }
