package kafka

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// producer publishes at least once.
//
// Invariant: messages sent together are all buffered before the manual flush. When Kafka refuses a batch, the client
// fails everything buffered for the partition, and Kafka refuses batches in flight because of the sequence gap
// (franz-go, failAllRecords). So no message overtakes an earlier one of its key, although all are sent at once.
type producer struct {
	config  Config
	client  *kgo.Client
	largest func(topic string) int32 // bytes of a batch

	mu         sync.Mutex      // held while messages are published
	taken      map[string]bool // topics of which the client knows the partitions
	isReplaced bool
}

func openProducer(config Config) (*producer, error) {
	client, err := kgo.NewClient(config.producing(kgo.ManualFlushing(), kgo.AllowIdempotentProduceCancellation())...)
	if err != nil {
		return nil, err
	}
	largest, _ := client.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)
	return &producer{config: config, client: client, largest: largest, taken: make(map[string]bool)}, nil
}

// publish sends nothing if the producer is replaced.
func (p *producer) publish(ctx context.Context, messages []store.Outgoing) (results []error, isSent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isReplaced {
		return nil, false
	}
	results = all(messages, outbox.ErrNotTried)
	left := make([]int, len(messages))
	for i := range left {
		left[i] = i
	}
	stuck := false // the remaining messages would time out too
	for held := make(map[string]bool); len(left) > 0 && !stuck && ctx.Err() == nil; {
		var now []int
		now, left = p.together(messages, left, held)
		p.send(ctx, messages, now, results)
		for _, i := range now {
			if results[i] != nil {
				held[messages[i].Key] = true
				stuck = stuck || late(results[i])
			}
		}
	}
	return results, true
}

// explain replaces the results of publish that don't tell what is at fault. No round waits for that.
func (p *producer) explain(ctx context.Context, messages []store.Outgoing, results []error) {
	if slices.ContainsFunc(results, ofBatch) {
		p.askAgain(ctx, messages, results)
	}
	if !slices.ContainsFunc(results, late) {
		return
	}
	why := ping(ctx, p.client)
	if why == nil {
		why = errStuck
	}
	for i, err := range results {
		if late(err) {
			results[i] = why
		}
	}
}

// together splits the remaining messages into those to send now and later. A key's messages go together,
// except where one could be refused while a later one is accepted: at a change of topic, after a very large
// message, and for a topic that the client does not know yet. Messages of held keys are left out.
func (p *producer) together(messages []store.Outgoing, left []int, held map[string]bool) (now, later []int) {
	const last = "\x00" // no topic: whatever follows in the key waits
	topics := make(map[string]string)
	for _, i := range left {
		one := &messages[i]
		if one.Key == "" {
			now = append(now, i)
			continue
		}
		if held[one.Key] {
			continue
		}
		topic, known := topics[one.Key]
		switch {
		case known && topic != one.Topic, !known && p.config.InFlight > 0 && len(topics) >= p.config.InFlight:
			topics[one.Key] = last
			later = append(later, i)
			continue
		case !p.taken[one.Topic], len(one.Payload) > int(p.largest(one.Topic)/2):
			topics[one.Key] = last
		default:
			topics[one.Key] = one.Topic
		}
		now = append(now, i)
	}
	return now, later
}

// send publishes some of the messages, and puts the answers in their places.
func (p *producer) send(ctx context.Context, messages []store.Outgoing, places []int, results []error) {
	chosen := messages
	if len(places) < len(messages) {
		chosen = make([]store.Outgoing, len(places))
		for i, at := range places {
			chosen[i] = messages[at]
		}
	}
	ctx, cancel := context.WithTimeout(ctx, p.config.PublishTimeout)
	defer cancel()
	records := p.config.records(chosen)
	answered := new(sync.WaitGroup)
	produce(ctx, p.client, answered, records, func(i int, err error) { results[places[i]] = classify(err, records[i].Topic) })
	// Flush returns at the latest at ctx's deadline. Until then a record may be in flight.
	_ = p.client.Flush(context.WithoutCancel(ctx))
	answered.Wait()
	for _, at := range places {
		topic := messages[at].Topic
		if took := results[at] == nil; took != p.taken[topic] {
			p.taken[topic] = took
		}
	}
}

// produce gives records to the client, which calls answer for each. Wait for answered before you read the answers: Flush does not wait
// for a record that was never buffered, as happens if ctx has ended (franz-go, promiseRecordBeforeBuf).
func produce(ctx context.Context, client *kgo.Client, answered *sync.WaitGroup, records []kgo.Record, answer func(i int, err error)) {
	answered.Add(len(records))
	for i := range records {
		client.Produce(ctx, &records[i], func(_ *kgo.Record, err error) {
			defer answered.Done()
			answer(i, err)
		})
	}
}

// askAgain resends, each in its own batch, the messages that may have been refused because of another or by their size before
// compression, and replaces their results. If one fails again, later messages of its key stay untried for the relay to handle.
func (p *producer) askAgain(ctx context.Context, messages []store.Outgoing, results []error) {
	client, err := kgo.NewClient(p.config.withBatches(unbounded).producing(kgo.ProducerLinger(0), kgo.AllowIdempotentProduceCancellation())...)
	if err != nil {
		return // the same options worked before
	}
	defer client.Close()
	alone := func(record *kgo.Record) error {
		ctx, cancel := context.WithTimeout(ctx, p.config.PublishTimeout)
		defer cancel()
		return classify(client.ProduceSync(ctx, record).FirstErr(), record.Topic)
	}
	held, stuck := make(map[string]bool), false
	for i, one := range messages {
		switch {
		case results[i] == nil:
			continue
		case held[one.Key], ofBatch(results[i]) && (stuck || ctx.Err() != nil):
			results[i] = outbox.ErrNotTried
		case ofBatch(results[i]):
			results[i] = alone(&p.config.records(messages[i : i+1])[0])
			stuck = late(results[i])
		}
		held[one.Key] = one.Key != "" && results[i] != nil
	}
}

// outworn reports whether err leaves the client permanently broken: it keeps the old ID of a recreated
// topic, or has stopped requesting a producer ID that it was refused.
func outworn(err error) bool {
	refused, answered := errors.AsType[*kerr.Error](err)
	ofID := errors.Is(err, outbox.ErrOutage) || errors.Is(err, kerr.UnknownServerError)
	return remade(err) || answered && !refused.Retriable && ofID
}
