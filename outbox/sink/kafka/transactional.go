package kafka

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
)

// Transactional is a sink that publishes exactly once, as seen by read_committed consumers. It is safe
// for concurrent use. Each bucket opens connections of its own for its first message.
type Transactional struct {
	forRelay
	config Config
	shared *kgo.Client
	terms  *topicTerms

	mu      sync.Mutex
	buckets map[place]*bucket
	used    map[place]bool // they have had a page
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
	terms := &topicTerms{admin: kadm.NewClient(shared), known: make(map[string]terms)}
	return &Transactional{forRelay: to, config: config, shared: shared, terms: terms, buckets: make(map[place]*bucket), used: make(map[place]bool)}, nil
}

// Resume fences the bucket's former owner; see [outbox.Resumer]. What that one has published last is read before the first page.
func (t *Transactional) Resume(ctx context.Context, from outbox.Takeover) error {
	at := place{from.Origin, from.Bucket}
	t.mu.Lock()
	former, used := t.buckets[at], t.used[at]
	delete(t.buckets, at)
	t.mu.Unlock()
	if former != nil {
		former.client.Close()
	}
	taken, err := newBucket(t.config, t.shared, t.terms, from)
	if err != nil {
		return err
	}
	if used { // if its producer keeps failing, the relay waits here, and does not blame its messages
		err = taken.connect(ctx)
	} else {
		err = taken.takeOver(ctx)
	}
	if err != nil {
		taken.client.Close()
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
	at := place{page.Origin, page.Bucket}
	t.mu.Lock()
	owned := t.buckets[at]
	t.used[at] = true
	t.mu.Unlock()
	if owned == nil || owned.epoch != page.Epoch {
		return all(page.Messages, fmt.Errorf("%w: it was not resumed", outbox.ErrFenced))
	}
	return owned.publish(ctx, page)
}

// Close closes the connections. Transactions in flight are aborted.
func (t *Transactional) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shared.Close()
	for at, one := range t.buckets {
		one.client.Close()
		delete(t.buckets, at)
	}
}
