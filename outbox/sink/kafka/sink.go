package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/oncebox/oncebox/outbox"
)

// Sink publishes at least once. It is safe for concurrent use; each bucket has connections of its own.
type Sink struct {
	forRelay
	config Config

	mu      sync.Mutex // guards the rest
	buckets map[place]*producer
	closed  bool
}

var _ outbox.Pager = (*Sink)(nil)

// New returns an at-least-once sink without connecting. The error names every invalid field of config.
func New(config Config) (*Sink, error) {
	to := config.destination()
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new Kafka sink: %w", err)
	}
	tried, err := openProducer(config)
	if err != nil {
		return nil, fmt.Errorf("new Kafka sink: %w", err)
	}
	tried.client.Close()
	return &Sink{forRelay: to, config: config, buckets: make(map[place]*producer)}, nil
}

// PageMessages returns 1000, more than the default, since each page costs a request per broker and a
// batch per partition. That many messages per bucket may be published again after a crash.
func (s *Sink) PageMessages() int { return 1000 }

// Publish sends a page; see [outbox.Sink].
func (s *Sink) Publish(ctx context.Context, page outbox.Page) []error {
	at := place{page.Origin, page.Bucket}
	used, err := s.producer(at)
	if err != nil {
		return all(page.Messages, fmt.Errorf("%w: %w", outbox.ErrOutage, err))
	}
	results := used.publish(ctx, page.Messages)
	if slices.ContainsFunc(results, outworn) {
		s.replace(at, used)
	}
	return results
}

// producer is the bucket's, opened if there is none.
func (s *Sink) producer(at place) (*producer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buckets[at] == nil {
		opened, err := openProducer(s.config)
		if err != nil {
			return nil, err
		}
		if s.closed {
			opened.client.Close() // so that each message fails with the client's error
		}
		s.buckets[at] = opened
	}
	return s.buckets[at], nil
}

// replace lets the bucket's next page have another producer.
func (s *Sink) replace(at place, worn *producer) {
	s.mu.Lock()
	if s.buckets[at] == worn {
		delete(s.buckets, at)
	}
	s.mu.Unlock()
	worn.mu.Lock() // while another page is sent with it
	defer worn.mu.Unlock()
	worn.client.Close()
}

// Close closes the connections.
func (s *Sink) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, one := range s.buckets {
		one.client.Close()
	}
}
