package amqp

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// Defaults of [Config].
const (
	// defaultNackDelay keeps one failing message from turning into thousands of redeliveries a
	// second.
	defaultNackDelay = time.Second
	// defaultWaiting is the room that the default Prefetch leaves for nacked messages that wait to be requeued.
	defaultWaiting = 20
	// defaultAckTimeout is the server's default consumer_timeout.
	defaultAckTimeout = 30 * time.Minute
	// defaultCloseTimeout is below the 30 s that Watermill's router and most orchestrators give a process to stop.
	defaultCloseTimeout = 25 * time.Second
)

// leastWindow is the smallest default Prefetch with lanes. It leaves room for other keys while some wait.
const leastWindow = 256

// Config configures a [Subscriber]. The error of [NewSubscriber] names every invalid field.
type Config struct {
	// URL is the server's address: amqp:// or amqps://, with user, password and virtual host, in which special
	// characters must be percent-encoded. The user needs the read permission on the queue. With Make, and on
	// RabbitMQ 4.2.6 and 4.3.0, it also needs the configure permission. Required.
	URL string
	// Connection holds further connection settings, such as TLS and the heartbeat, which defaults to 6 s. Its SASL is called for each new
	// connection, so credentials can rotate. Its Recovery must be nil: the subscriber reconnects by itself.
	// Optional.
	Connection amqp.Config
	// Queue is the queue to read. It is also the topic to subscribe to. Required.
	Queue string
	// Make creates the queue if it is missing: a durable quorum queue, reached through the default exchange, with
	// no delivery limit where the server supports that. With OrderingKey it has x-single-active-consumer.
	Make bool
	// Concurrency is how many messages this subscription has in flight at once, or batches of them.
	// Above 1 the order of messages is lost, unless OrderingKey is set. Defaults to 1.
	Concurrency int
	// OrderingKey returns the ordering key of a message, or "" for none. Messages with the same key are then handled in
	// order, and a nacked one is retried in this process and delays only its key. Messages without a key have no order.
	// The queue must have x-single-active-consumer, so further processes are standbys; see [ErrUnordered]. It must be
	// quick, depend on nothing but the message, and not change that. Defaults to nil: no order, and a nack requeues.
	OrderingKey func(*message.Message) string
	// Batch is the maximum number of messages that share a transaction. A batch takes the messages already
	// prefetched, and never waits for more. Handlers in observe mode, or not wrapped by a consumer from
	// consumer.New, get one message at a time. Defaults to 1.
	Batch int
	// Prefetch is how many unacknowledged messages the server sends: those in flight, those waiting for a handler,
	// and those waiting to be requeued. If all are waiting to be requeued, delivery stalls. Use 1 with
	// x-single-active-consumer: no consumer then gets the next message before the current one is settled, even at
	// Close. That rules out batches. Defaults to Concurrency + 20, or with batches to 2 × Concurrency × Batch + 20,
	// up to AMQP's maximum of 65,535.
	//
	// With OrderingKey it is how many messages may be unfinished, and all processes of a quorum queue need the same
	// value. It then defaults to 256, or to 2 × Concurrency × Batch if that is more.
	Prefetch int
	// HandlerTimeout is the longest that one handler run takes; set it to the handler's own timeout. It is only
	// validated, not enforced. It must not exceed half of AckTimeout, since a message may spend the other half
	// waiting for a handler. Defaults to half of AckTimeout.
	HandlerTimeout time.Duration
	// AckTimeout is the server's consumer_timeout. The server redelivers a message that is not acked or nacked in
	// that time, and before RabbitMQ 4.3 all other prefetched ones too. Since 4.3 only quorum queues time out. If
	// ManagementURL reveals a shorter timeout on the queue, that one is used. Defaults to 30 min.
	AckTimeout time.Duration
	// NackDelay is the delay before a nacked message is requeued, or retried in its lane, unless the consumer requests
	// another. Defaults to 1 s.
	NackDelay time.Duration
	// MaxAttempts should equal the consumer's MaxAttempts. A quorum queue's delivery limit must be above it, and
	// far above it before RabbitMQ 4.3, where every requeue counts, even during a database outage. Defaults to the
	// consumer's default, 10.
	MaxAttempts int
	// ManagementURL is the address of the management API, with user and password; the user needs the tag
	// "management". The subscriber queries it once for the queue's type, delivery limit, length limit, consumer
	// timeout and other arguments, which AMQP does not expose. It uses the certificates of Connection or URL. For a new
	// queue, the query takes a few seconds. Optional.
	ManagementURL string
	// CloseTimeout is how long a stopping subscription waits for running handlers. Defaults to 25 s.
	CloseTimeout time.Duration
	// Logger receives the errors that cannot be returned. A broker outage logs one line when it begins and one when
	// it ends. Defaults to slog.Default at the time of logging; watermill.NopLogger{} disables logging.
	Logger watermill.LoggerAdapter

	// limit is the queue's delivery limit, or 0 if that is unknown.
	limit int
	// risk says how the queue can lose a message, or is empty.
	risk string
}

func (c Config) withDefaults() Config {
	if c.Concurrency == 0 {
		c.Concurrency = 1
	}
	if c.Batch == 0 {
		c.Batch = 1
	}
	if c.Prefetch == 0 && c.OrderingKey != nil {
		c.Prefetch = min(subscription.DefaultWindow(leastWindow, c.Concurrency, c.Batch), math.MaxUint16)
	}
	if c.Prefetch == 0 {
		c.Prefetch = c.Concurrency + defaultWaiting
		if c.Batch > 1 { // the next batch is prefetched while one is in flight
			c.Prefetch = min(2*c.Concurrency*c.Batch+defaultWaiting, math.MaxUint16)
		}
	}
	if c.AckTimeout == 0 {
		c.AckTimeout = defaultAckTimeout
	}
	if c.HandlerTimeout == 0 {
		c.HandlerTimeout = c.AckTimeout / 2
	}
	if c.NackDelay == 0 {
		c.NackDelay = defaultNackDelay
	}
	if c.MaxAttempts == 0 {
		c.MaxAttempts = defaults.MaxAttempts
	}
	if c.CloseTimeout == 0 {
		c.CloseTimeout = defaultCloseTimeout
	}
	c.Logger = subscription.Logger(c.Logger)
	return c
}

var (
	errNoURL           = errors.New("URL: is not an address of AMQP; special characters in user and password must be percent-encoded")
	errNoManagementURL = errors.New("ManagementURL: is not an address of HTTP; special characters in user and password must be percent-encoded")
)

// validate expects the defaults to be filled in. Its errors omit addresses, which may hold a password.
func (c Config) validate() error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	if c.URL == "" {
		wrong = append(wrong, errors.New("URL: required"))
	} else if _, err := amqp.ParseURI(c.URL); err != nil {
		wrong = append(wrong, errNoURL)
	}
	refuse(c.Connection.Recovery != nil, "Connection: Recovery is set; the subscriber connects again by itself")
	if address, err := url.Parse(c.ManagementURL); c.ManagementURL != "" && (err != nil || address.Host == "") {
		wrong = append(wrong, errNoManagementURL)
	}
	refuse(c.Queue == "" || len(c.Queue) > 255, "Queue: required, 255 bytes at most")
	refuse(c.Concurrency < 0, "Concurrency: %d is negative", c.Concurrency)
	refuse(c.Batch < 0, "Batch: %d is negative", c.Batch)
	if c.Batch > 1 {
		refuse(c.Prefetch < c.Concurrency*c.Batch, "Prefetch: %d is below Concurrency %d × Batch %d", c.Prefetch, c.Concurrency, c.Batch)
	} else {
		refuse(c.Prefetch < c.Concurrency, "Prefetch: %d is below Concurrency %d", c.Prefetch, c.Concurrency)
	}
	refuse(c.Prefetch > math.MaxUint16, "Prefetch: %d is above %d", c.Prefetch, math.MaxUint16)
	refuse(c.AckTimeout < 0, "AckTimeout: %v is negative", c.AckTimeout)
	refuse(c.HandlerTimeout < 0, "HandlerTimeout: %v is negative", c.HandlerTimeout)
	refuse(c.AckTimeout >= 0 && c.HandlerTimeout > c.AckTimeout/2,
		"HandlerTimeout: %v is above half of AckTimeout %v: the server would not wait for a slow handler", c.HandlerTimeout, c.AckTimeout)
	refuse(c.NackDelay < 0, "NackDelay: %v is negative", c.NackDelay)
	refuse(c.AckTimeout >= 0 && c.NackDelay > c.AckTimeout/2, "NackDelay: %v is above half of AckTimeout %v", c.NackDelay, c.AckTimeout)
	refuse(c.MaxAttempts < 0, "MaxAttempts: %d is negative", c.MaxAttempts)
	refuse(c.CloseTimeout < 0, "CloseTimeout: %v is negative", c.CloseTimeout)
	return errors.Join(wrong...)
}
