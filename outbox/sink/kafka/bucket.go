package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// bucket publishes one bucket, from one takeover on. Its worker calls it from one goroutine, and waits while a round uses it.
type bucket struct {
	sink  *Transactional
	apart *transactor
	epoch int64
	key   string // of its record of numbers
	// partition is its own in the topic of numbers. A new owner reads only that one, so it must be the same for all.
	partition int32
	name      string // see headerOwner

	// resumed means that what earlier owners have left is known, and lost that there has been another owner since.
	resumed, lost bool
	seen          position
	numbers       numbers
	transaction   int64
	unsure        *unsure // or nil
}

// unsure is a commit whose outcome is unknown, with the offset of its numbers.
type unsure struct {
	messages []store.Outgoing
	offset   int64
}

// usual returns the producer for what is beyond doubt.
func (b *bucket) usual() *transactor {
	if b.sink.suspects.has(b.key) {
		return b.apart
	}
	return b.sink.together
}

// publish sends the page's messages that are not published yet.
func (b *bucket) publish(ctx context.Context, page outbox.Page) []error {
	if b.unsure != nil {
		if _, err := b.settle(ctx); err != nil {
			return all(page.Messages, err)
		}
	}
	if b.catchUp(ctx); b.lost {
		return all(page.Messages, errOvertaken)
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
	for i, err := range b.sendInSteps(ctx, b.usual(), messages, page.Round) {
		results[places[i]] = err
	}
	return results
}

// sendInSteps sends first what is beyond doubt, with the round. Then it sends apart each key's first message that may be refused, and then
// the rest of those keys. If none is in doubt, it sends all by one producer.
func (b *bucket) sendInSteps(ctx context.Context, by *transactor, messages []store.Outgoing, round int64) []error {
	doubts := b.sink.terms.doubted(ctx, messages, b.sink.config.Topic, &b.sink.suspects)
	if doubts == nil {
		return b.send(ctx, by, messages, round)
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
	by = b.usual()
	for _, step := range steps {
		if slices.ContainsFunc(failed, halts) {
			break
		}
		some := make([]store.Outgoing, len(step))
		for i, at := range step {
			some[i] = messages[at]
		}
		before, failed, by = append(before, some...), append(failed, b.sendBehind(ctx, by, before, failed, some, round)...), b.apart
		for i, at := range step {
			results[at] = failed[len(failed)-len(step)+i]
		}
	}
	return results
}

// halts reports whether nothing more of a page is sent after a result.
func halts(err error) bool {
	return errors.Is(err, outbox.ErrOutage) || errors.Is(err, outbox.ErrFenced)
}

// send publishes the messages in one transaction, which aborts if any is refused. It then fails those
// that are certainly at fault, or else bisects the messages to isolate the culprit.
func (b *bucket) send(ctx context.Context, by *transactor, messages []store.Outgoing, round int64) []error {
	if len(messages) == 0 {
		return nil
	}
	if by == b.apart {
		if refused := b.sink.refuseMissing(ctx, messages); slices.ContainsFunc(refused, atFault) {
			return b.sendRest(ctx, by, messages, refused, make(map[string]bool), round)
		}
	}
	known := b.numbers.with(messages, true, round)
	refused, err := b.commit(ctx, by, messages, known)
	switch {
	case err != nil:
		return all(messages, err)
	case refused == nil:
		b.numbers = known
		return all(messages, nil)
	case by != b.apart && !slices.Contains(refused, errStuck): // the culprit may be another bucket's
		return b.sendInSteps(ctx, b.apart, messages, round)
	case slices.ContainsFunc(refused, atFault):
		for i, err := range refused {
			if !atFault(err) {
				refused[i] = outbox.ErrNotTried
			}
		}
		return refused
	case len(messages) == 1:
		return refused
	}
	half := len(messages) / 2
	first := b.send(ctx, by, messages[:half], round)
	if slices.ContainsFunc(first, halts) {
		return append(first, all(messages[half:], outbox.ErrNotTried)...)
	}
	return append(first, b.sendBehind(ctx, by, messages[:half], first, messages[half:], round)...)
}

// atFault reports whether an answer is about the message or its topic for sure, and not about others
// of the same batch.
func atFault(err error) bool { return err != nil && !ofBatch(err) }

// sendBehind sends the second half, except for keys that had a failure in the first.
func (b *bucket) sendBehind(ctx context.Context, by *transactor, before []store.Outgoing, failed []error, messages []store.Outgoing, round int64) []error {
	held := make(map[string]bool)
	for i, one := range before {
		if failed[i] != nil && one.Key != "" {
			held[one.Key] = true
		}
	}
	return b.sendRest(ctx, by, messages, make([]error, len(messages)), held, round)
}

// sendRest fills in the results that are nil. It leaves out the keys that are held, and what follows a failure of its key.
func (b *bucket) sendRest(ctx context.Context, by *transactor, messages []store.Outgoing, results []error, held map[string]bool, round int64) []error {
	var free []store.Outgoing
	var places []int
	for i, one := range messages {
		switch {
		case held[one.Key]:
			results[i] = outbox.ErrNotTried
		case results[i] != nil:
			held[one.Key] = one.Key != ""
		default:
			free, places = append(free, one), append(places, i)
		}
	}
	for i, err := range b.send(ctx, by, free, round) {
		results[places[i]] = err
	}
	return results
}

// commit publishes messages and their numbers in one transaction, or else the marker. It returns nil, nil on success, refused if messages
// were refused or turned away, or an error if the broker or this owner is at fault. After a failure nothing is published, unless unsure is set.
//
// After a failure of the producer or the numbers, it tries once more with a new client, and then apart.
func (b *bucket) commit(ctx context.Context, by *transactor, messages []store.Outgoing, known numbers) (refused []error, err error) {
	for mishaps := 0; ; {
		own := b.partOf(messages, known)
		if by.rounds.join(ctx, own, len(messages), by.run); own.unsure {
			b.unsure = &unsure{messages, own.numbers().Offset}
			if own.committed, err = b.settle(ctx); err != nil {
				return nil, err
			}
		}
		switch {
		case own.committed:
			return nil, nil
		case b.lost:
			return nil, errOvertaken
		case ctx.Err() != nil:
			return nil, fmt.Errorf("%w: no answer: %w", outbox.ErrOutage, context.Cause(ctx))
		case errors.Is(own.err, outbox.ErrOutage):
			return nil, own.err
		case errors.Is(own.err, errStuck) && b.resumed:
			return all(messages, errStuck), nil
		case own.turnedAway:
			return all(messages, outbox.ErrNotTried), nil
		case own.err == nil && !own.hasFailed(): // another bucket was the cause
			continue
		}
		ofNumbers := own.answers[len(messages)]
		refused, fault := blame(own)
		switch mishaps++; {
		case fault == nil:
			return refused, nil
		case mishaps == 1 && !late(fault):
		case by != b.apart:
			by = b.apart
			b.sink.suspects.add(b.key)
		case own.err == nil && ofNumbers != nil:
			return nil, b.noNumbers(fault)
		default:
			return nil, b.over(fault)
		}
	}
}

func (b *bucket) partOf(messages []store.Outgoing, known numbers) *part {
	key := b.key
	if b.transaction++; !b.resumed {
		key += ownerSuffix
	}
	return &part{of: b, answers: make([]error, len(messages)+1), records: append(b.sink.config.records(messages), kgo.Record{
		Topic: b.sink.config.Numbers, Partition: b.partition, Key: []byte(key), Value: known.encode(b.epoch, b.transaction),
		Headers: []kgo.RecordHeader{{Key: headerOwner, Value: []byte(b.name)}},
	})}
}

// blame returns what is wrong with each message of a part, or else the fault of its producer or its numbers.
func blame(own *part) (refused []error, fault error) {
	last := len(own.records) - 1
	if fault = cmp.Or(own.err, own.answers[last]); fault != nil {
		return nil, fault
	}
	refused = make([]error, last)
	for i, answer := range own.answers[:last] {
		if refused[i] = classify(answer, own.records[i].Topic); late(answer) { // and the numbers are stored
			refused[i] = errStuck
		} else if errors.Is(refused[i], outbox.ErrOutage) {
			return nil, answer
		}
	}
	return refused, nil
}

// noNumbers classifies a failure to store or read numbers.
func (b *bucket) noNumbers(err error) error {
	if oneOf(err, ofMessage) { // too large: in an outage one message is sent at a time
		return fmt.Errorf("%w: topic %s: %w", outbox.ErrOutage, b.sink.config.Numbers, err)
	}
	return b.over(fmt.Errorf("topic %s: %w", b.sink.config.Numbers, forbidden(err, "it", kadm.OpRead, kadm.OpWrite)))
}

// over classifies a failure that no message caused. If Kafka is unavailable, the bucket goes on later. Otherwise only this bucket
// may be affected. Reporting that as an outage would make the relay blame the messages, since those of other buckets succeed.
func (b *bucket) over(err error) error {
	if !b.resumed {
		return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
	}
	if away := ping(context.Background(), b.sink.shared); away != nil {
		return away
	}
	return ended{err}
}

// ended means that a bucket can't go on although Kafka answers. Its owner must take it over again, and waits until it can.
type ended struct{ error }

func (e ended) Error() string        { return "producer can't go on: " + e.error.Error() }
func (e ended) Unwrap() error        { return e.error }
func (e ended) Is(target error) bool { return target == outbox.ErrFenced }
