package sqlqueue

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// Defaults of [Config].
const (
	// defaultLease is how long the messages of a killed process wait. It outlasts a process pause or a short
	// database stall.
	defaultLease = 10 * time.Second
	// defaultPollInterval costs an idle process four short queries a second.
	defaultPollInterval = 250 * time.Millisecond
	// defaultNackDelay keeps one failing message from turning into thousands of runs a second.
	defaultNackDelay = time.Second
	// defaultCloseTimeout is below the 30 s that Watermill's router and most orchestrators give a process to stop.
	defaultCloseTimeout = 25 * time.Second
	// defaultBuffer keeps quick handlers busy until the next poll has returned.
	defaultBuffer = 256
)

// minLease leaves enough time to renew a lease.
const minLease = time.Second

// Config configures a [Subscriber]. The error of [NewSubscriber] names every invalid field.
type Config struct {
	// Pool connects to the database that holds the tables. A subscription uses one connection at a time, and does
	// not hold it while handlers run. Required.
	Pool *pgxpool.Pool
	// Group is the consumer group of a stream (an ordered table). A new name reads the whole table again. Required
	// for streams; it must be empty for queues.
	Group string
	// Schema is the schema of the tables. Defaults to the first one in the connection's search_path that has them.
	Schema string
	// Tables returns the unquoted table names of a topic, for programs that set GenerateMessagesTableName. Only
	// streams use offsets. Defaults to Watermill's names, watermill_<topic> and watermill_offsets_<topic>.
	//
	// Postgres cuts names to 63 bytes. Subscribe refuses a topic whose cut name is that of another topic, or whose
	// group already keeps its position in another stream in the same table of offsets.
	Tables func(topic string) (messages, offsets string)
	// DeleteAcked deletes the acked messages of a queue instead of marking them. It has no effect on streams.
	DeleteAcked bool
	// Batch is how many messages may share a transaction, if the consumer supports batches. Defaults to 1.
	Batch int
	// Concurrency is how many messages, or batches, a subscription has in flight at once. Above 1, a queue is
	// handled out of order. A stream is read by one process, and by one worker unless OrderingKey or Buffer gives it
	// lanes. Defaults to 1.
	Concurrency int
	// OrderingKey returns the ordering key of a message, or "" for none. It gives a stream lanes: messages with the same
	// key are handled in order, and a nacked one delays only its key. The order of the stream is lost, and messages
	// without a key have no order. It must be quick, depend on nothing but the message, and not change that. Subscribe
	// refuses it for a queue. With Buffer, it defaults to the key that the outbox has stored in the metadata
	// outbox.MetadataKey; otherwise to no lanes.
	OrderingKey func(*message.Message) string
	// Buffer is how many messages of a stream with lanes may be unfinished, and so in memory. When they all wait, so
	// does the stream. Setting it gives a stream lanes, too. It must not be below Batch, and Subscribe refuses it for a
	// queue. With OrderingKey, it defaults to 256, or to twice Batch times Concurrency if that is more.
	Buffer int
	// Lease is how long fetched messages are reserved for this process, at least 1 s. It is renewed while handlers
	// run, so it is how long the messages of a killed process wait. Defaults to 10 s.
	Lease time.Duration
	// PollInterval is the longest time between two polls. The interval is much shorter after a poll that found a
	// message. The idle streams of a Pool share one statement for it. Defaults to 250 ms.
	PollInterval time.Duration
	// NackDelay is the delay before a nacked message is redelivered, unless the consumer requests another.
	// Meanwhile a queue continues with other messages, and a stream waits, or with lanes only that key. Defaults to 1 s.
	NackDelay time.Duration
	// CloseTimeout is how long a stopping subscription waits for running handlers. If the database does not
	// respond, stopping takes 5 s longer. Defaults to 25 s.
	CloseTimeout time.Duration
	// Logger receives the errors that cannot be returned. A database outage logs one line when it begins and one
	// when it ends. Defaults to slog.Default at the time of logging; watermill.NopLogger{} disables logging.
	Logger watermill.LoggerAdapter
}

func (c Config) withDefaults() Config {
	for _, one := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&c.Lease, defaultLease}, {&c.PollInterval, defaultPollInterval}, {&c.NackDelay, defaultNackDelay}, {&c.CloseTimeout, defaultCloseTimeout},
	} {
		if *one.field == 0 {
			*one.field = one.value
		}
	}
	if c.Batch == 0 {
		c.Batch = 1
	}
	if c.Concurrency == 0 {
		c.Concurrency = 1
	}
	if c.OrderingKey != nil {
		c.Buffer = cmp.Or(c.Buffer, subscription.DefaultWindow(defaultBuffer, c.Concurrency, c.Batch))
	}
	if c.Tables == nil {
		c.Tables = watermillTables
	}
	c.Logger = subscription.Logger(c.Logger)
	return c
}

// hasLanes expects the defaults to be filled in. Concurrency alone must not give a stream lanes: programs that set it
// rely on the stream's order.
func (c Config) hasLanes() bool { return c.Buffer > 0 }

// inFlightAtMost is how many unfinished messages of a stream a reader with these settings can have begun.
func (c Config) inFlightAtMost() int32 { return int32(min(max(c.Batch, c.Buffer), math.MaxInt32)) }

func watermillTables(topic string) (messages, offsets string) {
	return "watermill_" + topic, "watermill_offsets_" + topic
}

// validate expects the defaults to be filled in.
func (c Config) validate() error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	refuse(c.Pool == nil, "Pool: required")
	refuse(len(c.Group) > 255, "Group: is longer than 255 bytes")
	refuse(c.Batch < 0, "Batch: %d is negative", c.Batch)
	refuse(c.Concurrency < 0, "Concurrency: %d is negative", c.Concurrency)
	refuse(c.Buffer < 0, "Buffer: %d is negative", c.Buffer)
	refuse(c.hasLanes() && c.Buffer < c.Batch, "Buffer: %d is below Batch %d, which could never be full", c.Buffer, c.Batch)
	refuse(c.Lease < minLease, "Lease: %v is below %v", c.Lease, minLease)
	refuse(c.PollInterval < 0, "PollInterval: %v is negative", c.PollInterval)
	refuse(c.NackDelay < 0, "NackDelay: %v is negative", c.NackDelay)
	refuse(c.CloseTimeout < 0, "CloseTimeout: %v is negative", c.CloseTimeout)
	return errors.Join(wrong...)
}
