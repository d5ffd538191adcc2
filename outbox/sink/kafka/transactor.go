package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/failpoint"
)

// transactor is a transactional producer. A sink has one for its rounds. A bucket gets one of its own for what might spoil a round.
//
// Its epoch fences no owner, so it may replace its client at any time. The next client's first request aborts what the last has left.
type transactor struct {
	sink    *Transactional
	isApart bool
	rounds  *rounds[*part]

	// The turn of rounds guards these. unended means that a discarded client may have left a transaction open.
	id      string
	unended bool

	mu     sync.Mutex  // guards the rest
	client *kgo.Client // nil until it is needed
	closed bool
}

// part is a bucket's share of one transaction. If that has failed without an error here, another part was the cause.
type part struct {
	of *bucket
	// The last of the records has the bucket's numbers. answers has the broker's for each.
	records []kgo.Record
	answers []error
	// committed is certain. unsure means that the commit was sent, and has failed with err.
	committed, unsure bool
	err               error
	turnedAway        bool
}

func (p *part) numbers() *kgo.Record { return &p.records[len(p.records)-1] }

func (t *Transactional) newTransactor(isApart bool) *transactor {
	return &transactor{sink: t, isApart: isApart, rounds: newRounds[*part](4 * t.PageMessages()), id: t.config.newID()}
}

func (c Config) newID() string { return c.IDPrefix + "-relay-" + rand.Text() }

func (p *part) hasFailed() bool { return errors.Join(p.answers...) != nil }

// run is one transaction. It commits if all records are stored, and no bucket has had another owner.
func (p *transactor) run(ctx context.Context, parts []*part) {
	if parts = slices.DeleteFunc(parts, p.turnsAway); len(parts) == 0 {
		return
	}
	sending, cancel := context.WithTimeout(ctx, p.sink.config.PublishTimeout)
	defer cancel()
	client, err := p.begin(sending)
	if err == nil {
		err = p.store(sending, client, parts)
	}
	if slices.ContainsFunc(parts, (*part).hasFailed) { // that tells more
		err = nil
	} else if err == nil {
		p.sink.checkOwners(sending, parts)
	}
	commits := err == nil && ctx.Err() == nil && !slices.ContainsFunc(parts, func(one *part) bool { return one.of.lost || one.hasFailed() })

	ending, stop := context.WithTimeout(context.WithoutCancel(ctx), p.sink.config.PublishTimeout) // or the outcome would stay open
	defer stop()
	if commits {
		failpoint.Hit(failpoint.KafkaCommit)
		err = client.EndTransaction(ending, kgo.TryCommit)
	}
	if !commits || err != nil {
		err = cmp.Or(p.abort(ending, client, err == nil && p.isUnharmed(parts)), err)
	}
	for _, one := range parts {
		if one.committed, one.unsure, one.err = commits && err == nil, commits && err != nil, err; err == nil && ctx.Err() == nil {
			p.judge(one)
		}
	}
}

// turnsAway keeps a part out of the round if one of its topics has become a suspect while it waited.
func (p *transactor) turnsAway(one *part) bool {
	one.turnedAway = !p.isApart && slices.ContainsFunc(one.records[:len(one.records)-1], func(record kgo.Record) bool { return p.sink.suspects.has(record.Topic) })
	return one.turnedAway
}

// judge updates the suspects, before the next round begins. If the numbers have failed, the other answers prove nothing.
func (p *transactor) judge(one *part) {
	suspected, last := &p.sink.suspects, len(one.records)-1
	if one.committed && p.isApart {
		suspected.worked(one.of.key)
	}
	for i := 0; i < last && (p.isApart || !one.committed) && one.answers[last] == nil; i++ {
		switch topic, answer := one.records[i].Topic, one.answers[i]; {
		case one.committed:
			suspected.worked(topic)
		case answer != nil:
			if p.sink.terms.forget(topic); !p.isApart || !ofBatch(answer) {
				suspected.add(topic)
			}
		}
	}
}

// begin opens a transaction.
func (p *transactor) begin(ctx context.Context) (*kgo.Client, error) {
	if err := p.end(ctx); err != nil {
		return nil, err
	}
	client, err := p.open()
	if err != nil {
		return nil, fmt.Errorf("open producer: %w", err)
	}
	if _, _, err := client.ProducerID(ctx); err != nil { // BeginTransaction would wait for it without a limit
		return nil, forbidden(err, "transactional ids that begin with "+p.sink.config.IDPrefix, kadm.OpWrite)
	}
	return client, client.BeginTransaction()
}

func (p *transactor) open() (_ *kgo.Client, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, kgo.ErrClientClosed
	}
	if config := p.sink.config; p.client == nil {
		largest := p.sink.terms.largestBatch
		if p.isApart {
			largest = unbounded
		}
		p.client, err = kgo.NewClient(config.withBatches(largest).producing(
			kgo.ManualFlushing(), // or the first records are sent alone; a request costs as much as hundreds of records
			kgo.TransactionTimeout(config.transactionTimeout()),
			kgo.TransactionalID(p.id),
			kgo.RecordPartitioner(partitioner{config.Partitioner, config.Numbers}),
		)...)
	}
	return p.client, err
}

// store sends the parts' records, and waits for their answers.
//
// A producer that is apart sends the numbers first, since a forbidden topic can fail all that is sent with it (franz-go, doTxnReq). It leaves
// the size of a record to the broker, so it sends the rest in portions. After a failure, the rest is not sent, and has no error.
func (p *transactor) store(ctx context.Context, client *kgo.Client, parts []*part) (err error) {
	answered := new(sync.WaitGroup)
	send := func(of *part, from, to int) {
		produce(ctx, client, answered, of.records[from:to], func(i int, err error) {
			if of.answers[from+i] = err; errors.Is(err, kgo.ErrClientClosed) {
				of.answers[from+i] = kgo.ErrRecordTimeout
			}
		})
	}
	flush := func() {
		if err = client.Flush(ctx); err != nil {
			p.discard() // which ends the wait for what is in flight
		}
		answered.Wait()
	}
	for _, one := range parts {
		last := len(one.records) - 1
		one.numbers().Headers = append(one.numbers().Headers, kgo.RecordHeader{Key: headerTransaction, Value: []byte(p.id)})
		send(one, last, last+1)
		for from, to := 0, last; from < last; from = to {
			if p.isApart {
				if flush(); err != nil || one.hasFailed() {
					return err
				}
				to = from + portion(one.records[from:last])
			}
			send(one, from, to)
		}
	}
	flush()
	return err
}

// isUnharmed reports whether the client can go on after these answers. It would keep the ID of a topic that was made again, and that of
// the rounds would keep a topic's old limit.
func (p *transactor) isUnharmed(parts []*part) bool {
	harms := func(err error) bool {
		return err != nil && (!p.isApart || !ofBatch(err) && !oneOf(err, ofStranger))
	}
	return !slices.ContainsFunc(parts, func(one *part) bool { return slices.ContainsFunc(one.answers, harms) })
}

// abort ends the open transaction, so that readers need not wait for it. client is nil if none has begun. It returns an outage if
// Kafka does not answer.
//
// If Kafka answers and the transaction does not end, one of its topics lacks replicas, or its coordinator is unavailable. The rounds then
// go on under a new ID. A producer that is apart waits, so that such transactions don't pile up.
func (p *transactor) abort(ctx context.Context, client *kgo.Client, keepsClient bool) error {
	away := ping(context.WithoutCancel(ctx), p.sink.shared)
	if away == nil && keepsClient && client.EndTransaction(ctx, kgo.TryAbort) == nil {
		return nil
	}
	p.discard()
	if p.unended = true; away != nil || client == nil && p.isApart {
		return away
	}
	if err := p.end(ctx); err != nil && !p.isApart {
		p.id, p.unended = p.sink.config.newID(), false
	}
	return nil
}

// end aborts what a discarded client has left.
func (p *transactor) end(ctx context.Context) error {
	if !p.unended {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.sink.config.PublishTimeout/2)
	defer cancel()
	err := p.sink.raiseEpoch(ctx, p.id, p.sink.config.PublishTimeout/4)
	if p.unended = err != nil; errors.Is(err, kerr.ConcurrentTransactions) && p.isApart {
		return errStuck
	}
	return err
}

func (p *transactor) discard() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.client != nil {
		p.client.Close()
		p.client = nil
	}
}

func (p *transactor) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.discard()
}
