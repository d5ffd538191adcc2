package nats

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// Defaults of [Config].
const (
	// defaultNackDelay keeps one failing message from turning into thousands of
	// redeliveries a second.
	defaultNackDelay = time.Second
	// defaultMaxAckPending is the server's default.
	defaultMaxAckPending = 1000
	// defaultCloseTimeout is below the 30 s that Watermill's router and most orchestrators give a process to stop.
	defaultCloseTimeout = 25 * time.Second
	// Unlimited is the MaxDeliver value that sets no limit on redeliveries.
	Unlimited = -1
)

// Config configures a [Subscriber]. The error of [NewSubscriber] names every invalid field.
type Config struct {
	// Conn is the connection to read on. Close leaves it open. Connect with MaxReconnects(-1) and
	// IgnoreAuthErrorAbort(): otherwise an outage of two minutes, or a password that is wrong for some
	// seconds, closes the connection permanently, and ends its subscriptions. Required unless JetStream or URL is set.
	Conn *nats.Conn
	// JetStream takes the place of Conn for a stream in another domain or account: see jetstream.NewWithDomain and NewWithAPIPrefix.
	// What is said of Conn holds for its connection.
	JetStream jetstream.JetStream
	// URL is the server's address, or several separated by commas. The subscriber opens its own connection,
	// reconnects indefinitely, even if it is refused, and closes it in Close. Required unless Conn or JetStream is set.
	URL string
	// Stream is the name of the stream. If it does not exist, subscriptions wait for it. Required.
	Stream string
	// Durable is the name of the durable consumer, which is created if missing and never deleted. Processes with
	// the same durable share its messages. It holds the position in the stream, so a new name delivers the whole
	// stream again. Required.
	Durable string
	// FilterSubject limits the durable to the subjects that match it; wildcards are
	// allowed. It is also the topic to subscribe to. Defaults to all subjects of the
	// stream; the topic is then the stream's name.
	FilterSubject string
	// StartAt is the time of the first message that a new durable delivers, by the server's clock. Defaults to the start of the stream.
	StartAt time.Time
	// AckWait is how long the server waits for an ack or nack before it redelivers a message, even if the first
	// handler is still running. It is also how long the messages of a killed process wait. Defaults to 60 s.
	AckWait time.Duration
	// HandlerTimeout is how long a delivery may take: the longest handler run plus the consumer's overhead, such as
	// retries after a database failure. Until it expires, the subscriber reports the message as in progress every
	// third of AckWait; afterwards another worker gets the message. The handler is not interrupted. No reports are
	// sent if it is below AckWait and Batch is 1. It has no effect with OrderingKey. Defaults to twice AckWait.
	HandlerTimeout time.Duration
	// NackDelay is the delay before a nacked message is redelivered, unless the consumer requests another. Defaults
	// to 1 s.
	NackDelay time.Duration
	// Concurrency is how many messages this subscription has in flight at once. Above 1 the
	// order of messages is lost, unless OrderingKey is set: then it is how many keys are in flight. Defaults to 1.
	Concurrency int
	// OrderingKey, from [OrderBy], gives the key within which messages are handled in stream order, also after a nack. A message
	// whose key is "" waits for no other. It must be quick, and give the same key in every process. With it, one
	// subscription at a time reads the durable and the others stand by; see "Order" in the package's documentation
	// for what that needs of the server and the durable. Defaults to nil: no order, and all processes share the work.
	OrderingKey *Order
	// Batch is the maximum number of messages that share a transaction, for handlers wrapped by a consumer from
	// consumer.New. A batch takes the available messages and never waits for more. Each worker has up to Batch
	// messages in flight and in memory. Defaults to 1.
	Batch int
	// MaxAckPending limits the messages that are in flight or nacked and waiting, across all processes of the
	// durable. Delivery pauses at the limit, so it must leave room for nacked messages on top of Concurrency times
	// Batch for every process. It applies when the durable is created. With OrderingKey it also limits the unfinished
	// messages in memory, which include those behind a nacked one of their key. Defaults to 1000.
	MaxAckPending int
	// MaxDeliver is how many times the server delivers a message. With any value but Unlimited, the durable drops a
	// message after its last delivery, without a dead letter; prefer counting attempts in the store. OrderingKey
	// allows no limit. Defaults to Unlimited.
	MaxDeliver int
	// CloseTimeout is how long a stopping subscription waits for running handlers. Defaults to 25 s.
	CloseTimeout time.Duration
	// Logger receives the errors that cannot be returned. A broker outage logs one line when it begins and one when
	// it ends. Defaults to slog.Default at the time of logging; watermill.NopLogger{} disables logging.
	Logger watermill.LoggerAdapter
}

// Order holds the function of [Config.OrderingKey], so that a Config can be compared.
type Order struct {
	key func(*message.Message) string
}

// OrderBy returns the [Config.OrderingKey] that asks key for each message. It returns nil for nil.
func OrderBy(key func(*message.Message) string) *Order {
	if key == nil {
		return nil
	}
	return &Order{key}
}

func (c Config) withDefaults() Config {
	if c.AckWait == 0 {
		c.AckWait = defaults.NATSAckWait
	}
	if c.HandlerTimeout == 0 {
		c.HandlerTimeout = 2 * c.AckWait
	}
	if c.NackDelay == 0 {
		c.NackDelay = defaultNackDelay
	}
	if c.Concurrency == 0 {
		c.Concurrency = 1
	}
	if c.Batch == 0 {
		c.Batch = 1
	}
	if c.MaxAckPending == 0 {
		c.MaxAckPending = defaultMaxAckPending
	}
	if c.MaxDeliver == 0 {
		c.MaxDeliver = Unlimited
	}
	if c.CloseTimeout == 0 {
		c.CloseTimeout = defaultCloseTimeout
	}
	c.Logger = subscription.Logger(c.Logger)
	return c
}

// validate expects the defaults to be filled in.
func (c Config) validate() error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }

	switch {
	case c.JetStream != nil && (c.Conn != nil || c.URL != ""):
		refuse("JetStream: is set beside Conn or URL; use one")
	case c.JetStream != nil:
	case c.Conn == nil && c.URL == "":
		refuse("Conn, URL: one is required")
	case c.Conn != nil && c.URL != "":
		refuse("Conn, URL: both are set; use one")
	case c.URL != "" && !isAddress(c.URL):
		refuse("URL: is not an address of NATS") // the URL is left out: it may hold a password
	}
	if fault := nameFault(c.Stream); fault != "" {
		refuse("Stream: %s", fault)
	}
	if fault := nameFault(c.Durable); fault != "" {
		refuse("Durable: %s", fault)
	}
	if c.FilterSubject != "" {
		if fault := subjectFault(c.FilterSubject); fault != "" {
			refuse("FilterSubject: %s", fault)
		}
	}
	if c.AckWait < 0 {
		refuse("AckWait: %v is negative", c.AckWait)
	}
	if c.HandlerTimeout < 0 {
		refuse("HandlerTimeout: %v is negative", c.HandlerTimeout)
	}
	if c.NackDelay < 0 {
		refuse("NackDelay: %v is negative", c.NackDelay)
	}
	if c.Concurrency < 0 {
		refuse("Concurrency: %d is negative", c.Concurrency)
	}
	if c.Batch < 0 {
		refuse("Batch: %d is negative", c.Batch)
	}
	if c.Concurrency > 0 && c.Batch > 0 && !c.roomIn(c.MaxAckPending) {
		refuse("MaxAckPending: %d is below %s", c.MaxAckPending, c.atOnce())
	}
	if c.MaxDeliver < Unlimited {
		refuse("MaxDeliver: %d is neither positive nor Unlimited", c.MaxDeliver)
	}
	if c.OrderingKey != nil && c.OrderingKey.key == nil {
		refuse("OrderingKey: is empty: make it with OrderBy")
	}
	if c.MaxDeliver > 0 && c.OrderingKey != nil {
		refuse("MaxDeliver: %d is a limit, which OrderingKey does not allow: a waiting message could be dropped", c.MaxDeliver)
	}
	if c.CloseTimeout < 0 {
		refuse("CloseTimeout: %v is negative", c.CloseTimeout)
	}
	return errors.Join(wrong...)
}

// roomIn reports whether a limit of pending messages covers all that a subscription may have in flight.
func (c Config) roomIn(pending int) bool { return pending/c.Concurrency >= c.Batch }

// atOnce describes how many messages may be in flight, for error messages.
func (c Config) atOnce() string {
	if c.Batch == 1 {
		return fmt.Sprintf("Concurrency %d", c.Concurrency)
	}
	return fmt.Sprintf("Concurrency %d times Batch %d", c.Concurrency, c.Batch)
}

// isAddress reports whether the client can read the addresses, which may lack the scheme.
func isAddress(addresses string) bool {
	for one := range strings.SplitSeq(addresses, ",") {
		if one = strings.TrimSpace(one); !strings.Contains(one, "://") {
			one = "nats://" + one
		}
		if _, err := url.Parse(one); err != nil {
			return false
		}
	}
	return true
}

// topic is what a caller subscribes to.
func (c Config) topic() string {
	if c.FilterSubject == "" {
		return c.Stream
	}
	return c.FilterSubject
}

// nameFault returns why name is not a valid stream or consumer name, or "" if it is valid.
func nameFault(name string) string {
	switch {
	case name == "":
		return "required"
	case strings.ContainsAny(name, " \t\r\n\f.*>/\\\x00"):
		return "holds a space, a dot, a wildcard or a slash"
	}
	return ""
}

// subjectFault returns why subject is not a valid filter, or "" if it is valid.
func subjectFault(subject string) string {
	if strings.ContainsAny(subject, " \t\r\n\f\x00") {
		return "holds a space or a control character"
	}
	tokens := strings.Split(subject, ".")
	for i, token := range tokens {
		switch {
		case token == "":
			return "has an empty part between its dots"
		case token == ">" && i < len(tokens)-1:
			return "has the wildcard > before its end"
		}
	}
	return ""
}
