package amqp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
)

// session is a connection, with a channel that all messages share.
type session struct {
	config  Config
	conn    *amqp.Connection
	blocked atomic.Bool

	mu     sync.Mutex // guards shared
	shared *channel
}

// open connects. Its errors omit the URL, which may contain a password.
func open(config Config) (*session, error) {
	conn, err := amqp.DialConfig(config.URL, config.Connection)
	if err != nil {
		return nil, fmt.Errorf("%w: connect: %w", outbox.ErrOutage, err)
	}
	opened := &session{config: config, conn: conn}
	blocking := conn.NotifyBlocked(make(chan amqp.Blocking, 1))
	go func() {
		for change := range blocking {
			opened.blocked.Store(change.Active)
		}
	}()
	return opened, nil
}

// channel returns the shared channel, replacing it if it is closed or spent.
func (s *session) channel() (_ *channel, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shared != nil && s.shared.isSpent() {
		s.shared.retire()
		s.shared = nil
	}
	if s.shared == nil || s.shared.open.IsClosed() {
		if s.shared, err = openChannel(s.conn, s.config.InFlight, s.config.PublishTimeout); err != nil {
			s.shared = nil
			return nil, err
		}
	}
	return s.shared, nil
}

// publish sends one message. answer is called from another goroutine, or from this one.
func (s *session) publish(one addressed, limit *limit, answer func(error)) {
	if s.blocked.Load() {
		answer(fmt.Errorf("%w: it has blocked the connection, for want of memory or disk", outbox.ErrOutage))
		return
	}
	if limit := s.conn.Config.FrameSize; limit > 0 && one.headers > limit {
		answer(dedup.Permanent(fmt.Errorf("headers: they take a frame of %d bytes, and the broker's frame_max is %d", one.headers, limit)))
		return
	}
	limit.begin(s)
	defer limit.end()
	shared, err := s.channel()
	if err != nil {
		answer(err)
		return
	}
	shared.publish(one, func(err error) {
		if errors.Is(err, errClosed) {
			go func() { answer(s.publishAlone(one)) }()
			return
		}
		answer(err)
	})
}

// publishAlone sends a message on its own channel, to learn whether and why it makes the broker close channels.
func (s *session) publishAlone(one addressed) error {
	limit := newLimit(context.Background(), s.config.PublishTimeout)
	limit.begin(s)
	alone, err := openChannel(s.conn, 1, s.config.PublishTimeout)
	if err != nil {
		limit.end()
		return err
	}
	defer alone.close()
	answer := make(chan error, 1)
	alone.publish(one, func(err error) { answer <- err })
	limit.end()
	if err = <-answer; errors.Is(err, errClosed) {
		return refused(one.exchange, err)
	}
	return err
}

// limit closes the connection when opening a channel or writing hangs, since nothing else interrupts
// them. It does so after PublishTimeout, or when the caller's context ends.
type limit struct {
	timeout time.Duration
	timer   *time.Timer
	writing atomic.Pointer[session]
}

func newLimit(ctx context.Context, timeout time.Duration) *limit {
	l := &limit{timeout: timeout}
	over := func() {
		if s := l.writing.Load(); s != nil {
			s.close()
		}
	}
	l.timer = time.AfterFunc(timeout, over)
	l.timer.Stop()
	context.AfterFunc(ctx, over)
	return l
}

func (l *limit) begin(on *session) {
	l.writing.Store(on)
	l.timer.Reset(l.timeout)
}

func (l *limit) end() {
	l.timer.Stop()
	l.writing.Store(nil)
}

// refused classifies the code with which the broker closed a channel; see
// https://www.rabbitmq.com/docs/channels#error-handling. An operator can fix 404 and 403. 406 means
// that the message is too large, or that a header which the broker reads is invalid.
func refused(exchange string, err error) error {
	reason, _ := errors.AsType[*amqp.Error](err)
	switch {
	case reason == nil:
	case reason.Code == amqp.PreconditionFailed || reason.Code == amqp.ContentTooLarge:
		return dedup.Permanent(err)
	case reason.Code == amqp.NotFound:
		err = fmt.Errorf("it is missing; make it, or fix the route: %w", err)
	case reason.Code == amqp.AccessRefused:
		err = fmt.Errorf("the user needs the permission to write to it: %w", err)
	}
	return unavailable(exchange, err)
}

// close ends the connection, whether the broker answers or not.
func (s *session) close() { _ = s.conn.CloseDeadline(time.Now().Add(farewell)) }

// farewell is how long closing waits for the broker.
const farewell = time.Second
