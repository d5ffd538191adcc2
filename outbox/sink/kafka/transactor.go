package kafka

import (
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
}

func (p *part) numbers() *kgo.Record { return &p.records[len(p.records)-1] }

func (t *Transactional) newTransactor(isApart bool) *transactor {
	return &transactor{sink: t, isApart: isApart, rounds: newRounds[*part](), id: t.config.newID()}
}

func (c Config) newID() string { return c.IDPrefix + "-relay-" + rand.Text() }

// run is one transaction. It commits if all records are stored, and no bucket has had another owner.
func (p *transactor) run(ctx context.Context, parts []*part) {
	sending, cancel := context.WithTimeout(ctx, p.sink.config.PublishTimeout)
	defer cancel()
	client, err := p.begin(sending)
	if err == nil {
		err = p.store(sending, client, parts)
	}
	isStored := err == nil && !slices.ContainsFunc(parts, func(one *part) bool { return errors.Join(one.answers...) != nil })
	if isStored {
		err = p.sink.checkOwners(sending, parts)
	}
	commits := isStored && err == nil && ctx.Err() == nil && !slices.ContainsFunc(parts, func(one *part) bool { return one.of.lost })

	ending, stop := context.WithTimeout(context.WithoutCancel(ctx), p.sink.config.PublishTimeout) // or the outcome would stay open
	defer stop()
	if commits {
		failpoint.Hit(failpoint.KafkaCommit)
		err = client.EndTransaction(ending, kgo.TryCommit)
	}
	if !commits || err != nil {
		isSlow := client == nil && late(err) // a new one would have to connect again
		if away := p.abort(ending, client, isSlow || err == nil && p.isUnharmed(parts)); away != nil {
			err = away
		}
	}
	for _, one := range parts {
		one.committed, one.unsure, one.err = commits && err == nil, commits && err != nil, err
		if !commits && ctx.Err() != nil { // it may be another caller's
			one.answers, one.err = nil, nil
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

// store sends the parts' records, and waits for their answers. A producer that is apart leaves their size to the broker, so it sends them
// in portions. After a portion with a failure, the rest is not sent, and has no error.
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
		one.answers = make([]error, len(one.records))
		one.numbers().Headers = append(one.numbers().Headers, kgo.RecordHeader{Key: headerTransaction, Value: []byte(p.id)})
		send(one, last, last+1)
		from := 0
		for p.isApart && from+portion(one.records[from:last]) < last {
			to := from + portion(one.records[from:last])
			send(one, from, to)
			if flush(); err != nil || errors.Join(one.answers...) != nil {
				return unlessAnswered(err, parts)
			}
			from = to
		}
		send(one, from, last)
	}
	flush()
	return unlessAnswered(err, parts)
}

// unlessAnswered drops the error of a flush if a record has one, which tells more.
func unlessAnswered(err error, parts []*part) error {
	if slices.ContainsFunc(parts, func(one *part) bool { return errors.Join(one.answers...) != nil }) {
		return nil
	}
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

// abort ends the open transaction, so that readers need not wait for it. client is nil if none has begun.
// It returns an outage if Kafka does not answer.
func (p *transactor) abort(ctx context.Context, client *kgo.Client, keepsClient bool) error {
	away := ping(context.WithoutCancel(ctx), p.sink.shared)
	if away == nil && keepsClient && (client == nil || client.EndTransaction(ctx, kgo.TryAbort) == nil) {
		return nil
	}
	if p.discard(); client != nil {
		if p.unended = true; away == nil {
			_ = p.end(ctx) // the next transaction tries again
		}
	}
	return away
}

// end aborts what a discarded client has left. Kafka can't finish that while one of the transaction's topics lacks replicas. The rounds
// then go on under a new ID. A producer that is apart waits, so that such transactions don't pile up.
func (p *transactor) end(ctx context.Context) error {
	if !p.unended {
		return nil
	}
	switch err := p.sink.raiseEpoch(ctx, p.id, p.sink.config.PublishTimeout/4); {
	case errors.Is(err, kerr.ConcurrentTransactions) && p.isApart:
		return errStuck
	case errors.Is(err, kerr.ConcurrentTransactions):
		p.id = p.sink.config.newID()
	case err != nil:
		return err
	}
	p.unended = false
	return nil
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
