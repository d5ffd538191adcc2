package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/reach"
)

const (
	// consumerTag names the first consumer on a channel, which has one at a time.
	consumerTag = "oncebox"
	// openTimeout bounds connecting and looking at the queue.
	openTimeout = 30 * time.Second
	// reopenTimeout replaces it after a lost session. A node may never answer what it was asked while it lacked its cluster.
	reopenTimeout = 10 * time.Second
	// heartbeat lets the server pass a silent process's messages on after 12 to 18 s. With the client's default, that takes up to 30 s.
	heartbeat = 6 * time.Second
	// answerTimeout bounds the wait for the server when a session ends.
	answerTimeout = 5 * time.Second
)

// errCancelled is the reason for a session that ended while its channel is still open.
var errCancelled = errors.New("server cancelled the consumer: the queue was deleted, or a message had no answer in time")

// session is one connection with one channel, on which one queue is read.
type session struct {
	conn    *amqp.Connection
	channel *amqp.Channel
	closed  chan *amqp.Error // has the reason when the channel was not closed here
	// deliveries is closed when the session ends, and when the server cancels the consumer.
	deliveries <-chan amqp.Delivery
	tag        string // of the consumer that gets them
	answers    answers
	busy       sync.WaitGroup // has an entry for each message that is in flight or waits for its requeue
}

// open connects and calls use, which is findQueue, consume or resume. It aborts when ctx is done. Its errors omit
// the address, which may hold a password.
func open(ctx context.Context, config Config, use func(*session, Config) error) (_ *session, err error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	s := new(session)
	settings, keep := abortable(ctx, config.Connection)
	defer func() {
		if ended := ctx.Err(); err != nil && ended != nil {
			err = fmt.Errorf("open queue %s: %w", config.Queue, ended)
		}
		if keep(); err != nil && s.conn != nil {
			s.close()
		}
	}()
	if s.conn, err = amqp.DialConfig(config.URL, settings); err != nil {
		s.conn = nil
		return nil, fmt.Errorf("connect: %w", err)
	}
	if s.channel, err = s.conn.Channel(); err != nil {
		return nil, fmt.Errorf("open channel: %w", err)
	}
	if err := use(s, config); err != nil {
		return nil, fmt.Errorf("queue %s: %w", config.Queue, err)
	}
	return s, nil
}

// abortable returns settings whose connection is closed if ctx is done before keep is called. The client's own
// calls take no context.
func abortable(ctx context.Context, settings amqp.Config) (_ amqp.Config, keep func()) {
	dial := settings.Dial
	if dial == nil {
		dial = func(network, address string) (net.Conn, error) { return reach.DialAny(ctx, network, address) }
	}
	stop := func() bool { return true }
	settings.Dial = func(network, address string) (net.Conn, error) {
		conn, err := dial(network, address)
		if err == nil {
			stop = context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}
	settings.Heartbeat = cmp.Or(settings.Heartbeat, heartbeat)  // one in the URL comes first
	settings.TLSClientConfig = settings.TLSClientConfig.Clone() // the client writes to it
	return settings, func() { stop() }
}

// findQueue checks that the queue exists, and creates it if Make is set. The server closes the channel if the queue
// is missing.
func (s *session) findQueue(config Config) error {
	const durable, autoDelete, exclusive, noWait = true, false, false, false
	_, err := s.channel.QueueDeclarePassive(config.Queue, durable, autoDelete, exclusive, noWait, nil)
	var refused *amqp.Error
	if !config.Make || !errors.As(err, &refused) || refused.Code != amqp.NotFound {
		return lacking("configure", err)
	}
	if s.channel, err = s.conn.Channel(); err != nil {
		return err
	}
	arguments := quorumQueue(s.version())
	if config.OrderingKey != nil {
		arguments[amqp.SingleActiveConsumerArg] = true
	}
	_, err = s.channel.QueueDeclare(config.Queue, durable, autoDelete, exclusive, noWait, arguments)
	return lacking("configure", err)
}

// lacking adds the name of the missing permission to an access error, since older servers omit it.
func lacking(permission string, err error) error {
	if refused, is := errors.AsType[*amqp.Error](err); is && refused.Code == amqp.AccessRefused {
		return fmt.Errorf("the user needs the permission to %s it: %w", permission, err)
	}
	return err
}

// version returns the server's version.
func (s *session) version() string {
	version, _ := s.conn.Properties["version"].(string)
	return version
}

// consume finds the queue and starts the deliveries.
func (s *session) consume(config Config) error {
	if err := s.findQueue(config); err != nil {
		return err
	}
	return s.start(config)
}

// resume is consume for a later session, whose queue may have been recreated.
func (s *session) resume(config Config) error {
	if err := s.findQueue(config); err != nil {
		return err
	}
	if config.OrderingKey != nil {
		if _, err := s.probeOrder(config.Queue); err != nil {
			return err
		}
	}
	return s.start(config)
}

func (s *session) start(config Config) error {
	if err := s.channel.Qos(config.Prefetch, 0, false); err != nil {
		return fmt.Errorf("set prefetch: %w", err)
	}
	s.closed = s.channel.NotifyClose(make(chan *amqp.Error, 1))
	const autoAck, exclusive, noLocal, noWait = false, false, false, false
	if s.tag == "" {
		s.tag = consumerTag
	} else { // a quorum queue remembers a cancelled consumer until its messages are answered
		s.tag += "+"
	}
	deliveries, err := s.channel.Consume(config.Queue, s.tag, autoAck, exclusive, noLocal, noWait, nil)
	if err != nil {
		return fmt.Errorf("consume: %w", lacking("read", err))
	}
	s.deliveries = deliveries
	return nil
}

// cancel stops the deliveries. Those already received remain in s.deliveries, which is then closed. If the server
// does not respond, the connection is closed.
func (s *session) cancel() {
	cut := func() { _ = s.conn.CloseDeadline(time.Now()) }
	defer time.AfterFunc(answerTimeout, cut).Stop()
	if err := s.channel.Cancel(s.tag, false); err != nil {
		cut()
	}
}

// drain cancels the consumer, and returns the messages that were on their way.
func (s *session) drain(config *Config) (late []*arrival) {
	s.cancel()
	for delivery := range s.deliveries {
		late = append(late, s.answers.owe(config.arrived(delivery)))
	}
	return late
}

// reason is why the deliveries ended.
func (s *session) reason() error {
	select {
	case reason := <-s.closed:
		if reason != nil {
			return reason
		}
	default:
	}
	return errCancelled
}

// hasCause reports whether the session itself caused its end, as by an ack timeout, rather than a lost connection.
func hasCause(reason error) bool {
	said, is := errors.AsType[*amqp.Error](reason)
	return !is || said.Code >= 400 && said.Code < 500
}

// close closes the connection; what is not acked goes back into the queue.
func (s *session) close() {
	_ = s.conn.CloseDeadline(time.Now().Add(answerTimeout))
	s.answers.forsake()
}
