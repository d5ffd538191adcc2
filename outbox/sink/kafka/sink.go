package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Sink publishes at least once. It is safe for concurrent use. Pages that it gets at the same time are sent together.
type Sink struct {
	forRelay
	config   Config
	rounds   *rounds[*sending]
	suspects suspects

	mu sync.Mutex // guards the rest
	// producers has that of the rounds, and one for each bucket that has had a suspect's message.
	producers map[place]*producer
	closed    bool
}

// ofRounds is no bucket's place.
var ofRounds = place{bucket: -1}

// sending is a page's share of a round. by is nil until it is sent.
type sending struct {
	messages []store.Outgoing
	results  []error
	by       *producer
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
	return &Sink{forRelay: to, config: config, rounds: newRounds[*sending](4000), producers: make(map[place]*producer)}, nil
}

// PageMessages returns 1000, more than the default, since each page costs a request per broker and a
// batch per partition. That many messages per bucket may be published again after a crash.
func (s *Sink) PageMessages() int { return 1000 }

// Publish sends a page; see [outbox.Sink].
func (s *Sink) Publish(ctx context.Context, page outbox.Page) []error {
	own, at := &sending{messages: page.Messages}, ofRounds
	if !s.isSuspect(own) {
		s.rounds.join(ctx, own, len(own.messages), func(ctx context.Context, pages []*sending) {
			s.send(ctx, ofRounds, slices.DeleteFunc(pages, s.isSuspect))
		})
	}
	if own.results == nil {
		at = place{page.Origin, page.Bucket}
		s.send(ctx, at, []*sending{own})
	}
	if own.by == nil {
		return own.results
	}
	own.by.explain(ctx, page.Messages, own.results)
	for i, err := range own.results {
		if errors.Is(err, errStuck) {
			s.suspects.add(page.Messages[i].Topic)
		}
	}
	if slices.ContainsFunc(own.results, outworn) {
		s.replace(at, own.by)
	}
	return own.results
}

func (s *Sink) isSuspect(page *sending) bool {
	return slices.ContainsFunc(page.messages, func(one store.Outgoing) bool { return s.suspects.has(one.Topic) })
}

// send publishes pages as if they were one. No two of an outbox have a key in common.
func (s *Sink) send(ctx context.Context, at place, pages []*sending) {
	var messages []store.Outgoing
	for _, one := range pages {
		messages = append(messages, one.messages...)
	}
	var results []error
	var by *producer
	for isSent := false; !isSent; {
		var err error
		if err = context.Cause(ctx); err == nil {
			by, err = s.producer(at)
		}
		if err != nil {
			by, results = nil, all(messages, fmt.Errorf("%w: %w", outbox.ErrOutage, err))
			break
		}
		results, isSent = by.publish(ctx, messages)
	}
	someWork := slices.Contains(results, nil)
	for i, err := range results {
		if topic := messages[i].Topic; errors.Is(err, outbox.ErrTopicOutage) || late(err) && someWork || at == ofRounds && ofBatch(err) {
			s.suspects.add(topic)
		} else if err == nil && at != ofRounds {
			s.suspects.worked(topic)
		}
	}
	for _, one := range pages {
		one.by, one.results, results = by, results[:len(one.messages):len(one.messages)], results[len(one.messages):]
	}
}

// producer is the place's, opened if there is none.
func (s *Sink) producer(at place) (*producer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.producers[at] == nil {
		opened, err := openProducer(s.config)
		if err != nil {
			return nil, err
		}
		if s.closed {
			opened.client.Close() // so that each message fails with the client's error
		}
		s.producers[at] = opened
	}
	return s.producers[at], nil
}

// replace lets the place's next page have another producer.
func (s *Sink) replace(at place, worn *producer) {
	s.mu.Lock()
	if s.producers[at] == worn {
		delete(s.producers, at)
	}
	s.mu.Unlock()
	worn.mu.Lock() // while another page is sent with it
	defer worn.mu.Unlock()
	worn.isReplaced = true
	worn.client.Close()
}

// Close closes the connections.
func (s *Sink) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, one := range s.producers {
		one.client.Close()
	}
}
