package kafka

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
)

// Transactional is a sink that publishes exactly once, as seen by read_committed consumers. It is safe
// for concurrent use. Pages that it gets at the same time share one transaction.
type Transactional struct {
	forRelay
	config   Config
	shared   *kgo.Client // for all but producing
	terms    *topicTerms
	together *transactor
	suspects suspects
	// toldOfNeighbour means that the log has named a wait for another outbox.
	toldOfNeighbour atomic.Bool

	mu      sync.Mutex // guards the rest
	buckets map[place]*bucket
	apart   map[place]*transactor
}

// place is a bucket of an outbox.
type place struct {
	origin string
	bucket int
}

var (
	_ outbox.Resumer = (*Transactional)(nil)
	_ outbox.Pager   = (*Transactional)(nil)
)

// NewTransactional returns an exactly-once sink, and creates the Numbers topic if it is missing. It fails if that topic
// is not compacted or deletes by age or size, or if the relay lacks a permission on it. The error names every invalid
// field of config or, if the topic can't be created, the command with which an administrator can create it.
func NewTransactional(ctx context.Context, config Config) (*Transactional, error) {
	to := config.destination()
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new transactional Kafka sink: %w", err)
	}
	shared, err := kgo.NewClient(config.producing()...)
	if err == nil {
		if err = prepareNumbers(ctx, config, shared); err != nil {
			shared.Close()
		}
	}
	if err != nil {
		err = fmt.Errorf("new transactional Kafka sink: topic %s: %w", config.Numbers, err)
		if oneOf(err, ofRights) { // an administrator may see only the log
			config.logger().ErrorContext(ctx, "outbox: the relay lacks a right", "error", err)
		}
		return nil, err
	}
	t := &Transactional{forRelay: to, config: config, shared: shared, buckets: make(map[place]*bucket), apart: make(map[place]*transactor)}
	t.terms, t.together = &topicTerms{admin: kadm.NewClient(shared), known: make(map[string]terms)}, t.newTransactor(false)
	return t, nil
}

// Resume fences the bucket's former owner, and reads what that has published last; see [outbox.Resumer].
func (t *Transactional) Resume(ctx context.Context, from outbox.Takeover) error {
	at := place{from.Origin, from.Bucket}
	t.mu.Lock()
	delete(t.buckets, at)
	if t.apart[at] == nil {
		t.apart[at] = t.newTransactor(true)
	}
	taken := &bucket{
		sink: t, apart: t.apart[at], epoch: from.Epoch, key: fmt.Sprintf("%s/%d", from.Origin, from.Bucket),
		name: rand.Text(), numbers: make(numbers),
	}
	t.mu.Unlock()
	if err := taken.takeOver(ctx, from.Bucket); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buckets[at] = taken
	return nil
}

// PageMessages returns 10,000: a transaction costs the broker as much as hundreds of messages, and a
// crash causes no duplicates, whatever the page size.
func (t *Transactional) PageMessages() int { return 10_000 }

// Mark returns "": the sink keeps its state in Kafka.
func (t *Transactional) Mark(int) string { return "" }

// Publish sends a page; see [outbox.Sink].
func (t *Transactional) Publish(ctx context.Context, page outbox.Page) []error {
	t.mu.Lock()
	owned := t.buckets[place{page.Origin, page.Bucket}]
	t.mu.Unlock()
	if owned == nil || owned.epoch != page.Epoch {
		return all(page.Messages, fmt.Errorf("%w: it was not resumed", outbox.ErrFenced))
	}
	return owned.publish(ctx, page)
}

// Close closes the connections. A transaction in flight is aborted by the next owner of its buckets, or by its timeout.
func (t *Transactional) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shared.Close()
	t.together.close()
	for _, one := range t.apart {
		one.close()
	}
	clear(t.buckets)
}
