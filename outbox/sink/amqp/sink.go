package amqp

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/singleflight"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Sink publishes to RabbitMQ with publisher confirms. It connects on first use, and reconnects when the
// connection is lost. It is safe for concurrent use.
type Sink struct {
	forRelay
	config  Config
	room    chan struct{} // has a value for each message in flight
	opening singleflight.Group

	mu      sync.Mutex // guards the rest
	current *session
	closed  bool
}

var _ outbox.Sink = (*Sink)(nil)

// New returns a sink without connecting. The error names every invalid field of config.
func New(config Config) (*Sink, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new AMQP sink: %w", err)
	}
	s := &Sink{config: config, room: make(chan struct{}, config.InFlight)}
	s.forRelay = s.destination()
	return s, nil
}

// Publish sends a page; see [outbox.Sink].
func (s *Sink) Publish(ctx context.Context, page outbox.Page) []error {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	limit := newLimit(waiting, s.config.PublishTimeout)
	var away error // connecting failed: the rest of the page does not try again
	return outbox.StartChains(ctx, page.Messages, s.config.InFlight, func(one store.Outgoing, answer func(error)) {
		addressed, err := s.config.address(one)
		if err == nil {
			err = away
		}
		if err != nil {
			answer(err)
			return
		}
		select {
		case s.room <- struct{}{}:
		case <-ctx.Done():
			answer(outbox.ErrNotTried)
			return
		}
		done := func(err error) {
			<-s.room
			answer(err)
		}
		current, err := s.session(ctx)
		if err != nil {
			away = err
			done(err)
			return
		}
		current.publish(addressed, limit, done)
	})
}

// session returns the current connection, or opens a new one. Concurrent callers share one attempt.
func (s *Sink) session(ctx context.Context) (*session, error) {
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	if current != nil && !current.conn.IsClosed() {
		return current, nil
	}
	select {
	case <-ctx.Done(): // the client takes no context
		return nil, fmt.Errorf("%w: connect: %w", outbox.ErrOutage, ctx.Err())
	case opened := <-s.opening.DoChan("", func() (any, error) { return s.reopen(current) }):
		current, _ = opened.Val.(*session)
		return current, opened.Err
	}
}

func (s *Sink) reopen(former *session) (*session, error) {
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	if current != former { // another call was faster
		return current, nil
	}
	opened, err := open(s.config)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		opened.close()
		return nil, fmt.Errorf("%w: the sink is closed", outbox.ErrOutage)
	}
	s.current = opened
	return opened, nil
}

// Close closes the connection. Messages in flight may have been published.
func (s *Sink) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.current != nil {
		s.current.close()
	}
}
