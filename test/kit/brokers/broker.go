package brokers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/outbox"
)

// The brokers.
const (
	Kafka    = "kafka"
	NATS     = "nats"
	RabbitMQ = "rabbitmq"
	SQL      = "sql" // tables of Postgres
	Redis    = "redis"
	SQS      = "sqs" // standard queues
	SQSFIFO  = "sqs-fifo"
)

// Topic returns what a topic must be called on a broker.
func Topic(broker, name string) string {
	if broker == SQSFIFO {
		return name + ".fifo"
	}
	return name
}

// Group is the consumer that reads the topics; all its processes share the messages.
const Group = "billing"

// Broker is a real broker. It is safe for concurrent use.
type Broker interface {
	// Make makes a topic, Remove removes it. Names have letters, digits and underscores, and what [Topic] adds.
	Make(ctx context.Context, topic string) error
	Remove(ctx context.Context, topic string) error
	// Publish sends messages in order with the broker's own client, like a producer that does not use Watermill.
	Publish(ctx context.Context, topic string, messages ...Message) error
	// Subscriber opens a member of the consumer that reads the topic.
	Subscriber(topic string, reading Reading) (message.Subscriber, error)
	// Progress returns how many messages the consumer has finished, and the total. A killed broker may have lost the
	// first count.
	Progress(ctx context.Context, topic string) (done, total int, err error)
	// Rewind makes the consumer read the topic once more from its start. None of its members may run.
	Rewind(ctx context.Context, topic string) error
	// Redeliver forces the redelivery of messages in flight, on brokers where [Reading.Back] or another member is not
	// enough.
	Redeliver(ctx context.Context, topic string) error
	// Sink returns an outbox sink, and a function that closes its connections.
	Sink(ctx context.Context) (to outbox.Sink, end func(), err error)
	// Read returns the payloads of a topic, those of one key in their order. It may empty the
	// topic.
	Read(ctx context.Context, topic string) ([][]byte, error)
	Close()
}

// Interrupter is a [Broker] whose server is not the test's to kill.
type Interrupter interface {
	// Interrupt cuts its present subscribers off for a time. It does not wait.
	Interrupt(lasts time.Duration)
}

// Message is what a producer publishes.
type Message struct {
	// Key selects the partition, if there are any. Messages with the same key stay in order.
	Key     string
	Headers map[string]string
	Payload []byte
}

// Reading says how a topic is read.
type Reading struct {
	// Member identifies a process across restarts. A broker with named members lets it resume without waiting for the
	// old one. Optional.
	Member string
	// Concurrency is how many messages a member has in flight at once, where one can have several.
	Concurrency int
	// OrderingKey gives each key a lane, where the subscriber has that; Concurrency is then the number of lanes in
	// flight. A queue of RabbitMQ needs x-single-active-consumer for it, which Make does not set. Optional.
	OrderingKey func(*message.Message) string
	// Group is another reader of the whole topic, on Kafka and Postgres. Progress and Rewind do not know it. Optional.
	Group string
	// Batch is how many messages may share a transaction, where the subscriber has that. Defaults to 1.
	Batch int
	// Back is the timeout after which a killed process's messages are redelivered, on brokers that use one. A slower
	// handler may be overtaken by the redelivery.
	Back time.Duration
	// NackDelay is the delay before a nacked message is redelivered.
	NackDelay time.Duration
	// Logger gets what the subscriber can't return. Defaults to the subscriber's own default.
	Logger watermill.LoggerAdapter
}

// Addresses are where the servers are. SQS is always where the environment says.
type Addresses struct {
	Postgres, NATS, Kafka, RabbitMQ, Redis string
	RabbitMQManagement                     string // counts what is acked
	KafkaUser, KafkaPassword               string // for SCRAM-SHA-256, if Kafka asks for them
}

// Environment returns the addresses that the environment names.
func Environment() Addresses {
	return Addresses{
		Postgres: os.Getenv("ONCEBOX_POSTGRES_DSN"), NATS: os.Getenv("ONCEBOX_NATS_URL"), Kafka: os.Getenv("ONCEBOX_KAFKA_BROKERS"),
		RabbitMQ: os.Getenv("ONCEBOX_AMQP_URL"), RabbitMQManagement: os.Getenv("ONCEBOX_AMQP_MANAGEMENT_URL"), Redis: os.Getenv("ONCEBOX_REDIS_URL"),
	}
}

// openers has the brokers of this build.
var openers = map[string]func(context.Context, Addresses) (Broker, error){NATS: openNATS}

// Built returns the names of the brokers that no build tag has left out, sorted.
func Built() []string { return slices.Sorted(maps.Keys(openers)) }

// Open connects to a broker by its name. It fails for one that is not [Built], or that has no address.
func Open(ctx context.Context, name string, at Addresses) (Broker, error) {
	queues := os.Getenv("ONCEBOX_SQS_URL") // its credentials are there, too
	address, known := map[string]string{Kafka: at.Kafka, NATS: at.NATS, RabbitMQ: at.RabbitMQ, SQL: at.Postgres, Redis: at.Redis, SQS: queues, SQSFIFO: queues}[name]
	switch {
	case !known:
		return nil, fmt.Errorf("open broker: there is none called %q", name)
	case openers[name] == nil:
		return nil, fmt.Errorf("open %s: this program was built with the tag no%s", name, strings.TrimSuffix(name, "-fifo"))
	case address == "":
		return nil, fmt.Errorf("open %s: it has no address; `make` runs commands behind test/env, which starts the servers", name)
	}
	opened, err := openers[name](ctx, at)
	if _, unreadable := errors.AsType[*url.Error](err); unreadable {
		err = errors.New("its address is not a URL") // and may hold a password
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return opened, nil
}
