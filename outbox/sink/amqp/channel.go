package amqp

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/outbox"
)

var (
	errUnroutable = errors.New("broker has returned it: no queue is bound for its exchange and routing key; make one, fix the route, or set the sink's AllowUnroutable")
	errRefused    = errors.New("broker has nacked it: a queue is full and refuses, or has failed")
	// errCopies says what the broker does with a message that one queue of several refuses; see
	// https://www.rabbitmq.com/docs/maxlength.
	errCopies = errors.New("other queues of the exchange have it, and get one more copy with each try")
	errSilent = fmt.Errorf("%w: no confirmation", outbox.ErrOutage)
	// errClosed means that the broker has closed the channel, because of something that was sent on it.
	errClosed = errors.New("broker has closed the channel")
)

// lookEvery is the longest that an out-of-order confirmation goes unnoticed.
const lookEvery = 2 * time.Millisecond

// channel is an AMQP channel in confirm mode. A single goroutine waits for all confirmations: a
// goroutine per message costs as much as sending it.
//
// Invariant: a returned message is in returns before its confirmation is known. The client reads both
// in order from one connection, so returns must have room for all messages in flight: a client blocked
// there would deliver no confirmations.
type channel struct {
	open    *amqp.Channel
	timeout time.Duration // of a confirmation
	returns chan amqp.Return
	closed  chan struct{} // closed when the channel is
	reason  *amqp.Error   // set once closed; nil if this side closed it
	more    chan struct{} // has a value when the first one in flight has changed
	opened  time.Time
	refuses atomic.Bool // a queue has refused a message

	mu       sync.Mutex // guards the rest
	underWay []*sending // roughly in the order sent
	waiting  bool       // for the first one to be sent
}

// sending is a message in flight.
type sending struct {
	exchange, routingKey, id string
	until                    time.Time
	answer                   func(error)
	confirmation             *amqp.DeferredConfirmation // nil while it is being sent
	returned                 bool
}

func openChannel(conn *amqp.Connection, room int, timeout time.Duration) (*channel, error) {
	raw, err := conn.Channel()
	if err != nil {
		return nil, fmt.Errorf("%w: open channel: %w", outbox.ErrOutage, err)
	}
	opened := &channel{
		open: raw, timeout: timeout, returns: make(chan amqp.Return, room), closed: make(chan struct{}), more: make(chan struct{}, 1),
		opened: time.Now(),
	}
	raw.NotifyReturn(opened.returns)
	closing := raw.NotifyClose(make(chan *amqp.Error, 1))
	go func() {
		opened.reason = <-closing
		close(opened.closed)
	}()
	if err := raw.Confirm(false); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%w: ask for confirms: %w", outbox.ErrOutage, err)
	}
	go opened.listen()
	return opened, nil
}

// spentAfter is how long a channel is used at least.
const spentAfter = time.Second

// isSpent reports whether the channel should be replaced. In RabbitMQ 3.10, a quorum queue that was
// full keeps refusing messages on the same channel after an operator has raised its limit.
func (c *channel) isSpent() bool { return c.refuses.Load() && time.Since(c.opened) > spentAfter }

// retire closes the channel once all messages sent on it have been answered or timed out.
func (c *channel) retire() { time.AfterFunc(2*c.timeout, c.close) }

// publish sends one message. answer is called from another goroutine.
func (c *channel) publish(one addressed, answer func(error)) {
	sent := &sending{
		exchange: one.exchange, routingKey: one.routingKey, id: one.content.MessageId, until: time.Now().Add(c.timeout), answer: answer,
	}
	c.mu.Lock()
	c.underWay = append(c.underWay, sent) // before it can be returned
	c.mu.Unlock()
	const immediate = false
	confirmation, err := c.open.PublishWithDeferredConfirm(one.exchange, one.routingKey, one.mandatory, immediate, one.content)
	c.mu.Lock()
	if sent.confirmation = confirmation; err != nil {
		c.underWay = slices.DeleteFunc(c.underWay, func(one *sending) bool { return one == sent })
	}
	wake := c.waiting
	c.waiting = false
	c.mu.Unlock()
	if wake {
		select {
		case c.more <- struct{}{}:
		default: // already signalled
		}
	}
	if err != nil {
		go func() { answer(c.fault(err)) }()
	}
}

// listen delivers the result of each message, until the channel is closed and none is in flight.
func (c *channel) listen() {
	look := time.NewTimer(lookEvery)
	defer look.Stop()
	for resting := false; ; {
		confirmed, idle := c.first()
		if idle {
			resting = true
			select {
			case <-c.more:
			case <-c.closed:
				if _, idle := c.first(); idle {
					return
				}
			}
			continue
		}
		if resting {
			resting = false
			look.Reset(lookEvery)
		}
		select {
		case <-confirmed:
			c.settle(false)
		case <-c.more:
		case <-look.C:
			c.settle(true)
			look.Reset(lookEvery)
		}
	}
}

// first is closed when the first message in flight is confirmed; nil while it is being sent.
func (c *channel) first() (confirmed <-chan struct{}, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.underWay) > 0 && c.underWay[0].confirmation != nil {
		return c.underWay[0].confirmation.Done(), false
	}
	c.waiting = true
	return nil, len(c.underWay) == 0
}

// settle delivers the results of the leading confirmed messages or, if all is set, of every message
// that is confirmed or has timed out.
func (c *channel) settle(all bool) {
	c.mu.Lock()
	count := 0
	for count < len(c.underWay) && c.underWay[count].isConfirmed() {
		count++
	}
	over := c.underWay[:count:count]
	c.underWay = c.underWay[count:]
	if all {
		now := time.Now()
		c.underWay = slices.DeleteFunc(c.underWay, func(one *sending) bool {
			is := one.isConfirmed() || one.confirmation != nil && now.After(one.until)
			if is {
				over = append(over, one)
			}
			return is
		})
	}
	for len(c.returns) > 0 { // after the confirmations: see the invariant
		returned, open := <-c.returns
		if !open {
			break
		}
		for _, some := range [][]*sending{over, c.underWay} {
			for _, one := range some {
				one.returned = one.returned || one.is(returned)
			}
		}
	}
	c.mu.Unlock()
	for _, one := range over {
		c.tell(one)
	}
}

func (c *channel) tell(one *sending) {
	switch {
	case !one.isConfirmed():
		one.answer(errSilent)
	case one.confirmation.Acked() && one.returned:
		one.answer(one.waits(errUnroutable))
	case one.confirmation.Acked():
		one.answer(nil)
	case c.open.IsClosed():
		go func() { one.answer(c.fault(amqp.ErrClosed)) }()
	case one.exchange != "":
		c.refuses.Store(true)
		one.answer(one.waits(fmt.Errorf("%w; %w", errRefused, errCopies)))
	default:
		c.refuses.Store(true)
		one.answer(one.waits(errRefused))
	}
}

// waits wraps err as a topic outage. It omits the routing key, which may be an ordering key.
func (s *sending) waits(err error) error { return unavailable(s.exchange, err) }

func unavailable(exchange string, err error) error {
	if exchange == "" {
		exchange = "amq.default" // as the server calls it, in permissions too
	}
	return fmt.Errorf("%w: exchange %s: %w", outbox.ErrTopicOutage, exchange, err)
}

// isConfirmed reports whether the broker has acked or nacked the message, or never will.
func (s *sending) isConfirmed() bool {
	if s.confirmation == nil {
		return false
	}
	select {
	case <-s.confirmation.Done():
		return true
	default:
		return false
	}
}

// is reports whether this may be the returned message. The ID is not enough: an event may go to two
// exchanges. If several messages in flight match in every field, none of them counts as published.
func (s *sending) is(returned amqp.Return) bool {
	return s.id == returned.MessageId && s.exchange == returned.Exchange && s.routingKey == returned.RoutingKey
}

// fault distinguishes a channel that the broker closed because of a message from a broker outage.
func (c *channel) fault(err error) error {
	select {
	case <-c.closed:
	case <-time.After(c.timeout):
		return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
	}
	if c.reason != nil && c.reason.Server && c.reason.Recover {
		return fmt.Errorf("%w: %w", errClosed, c.reason)
	}
	return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
}

func (c *channel) close() { _ = c.open.Close() }
