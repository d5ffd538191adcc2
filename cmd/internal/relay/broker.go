package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqpgo "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/amqp"
	natssink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

const (
	kafkaVariable = "ONCEBOX_KAFKA_BROKERS"
	natsVariable  = "ONCEBOX_NATS_URL"
	amqpVariable  = "ONCEBOX_AMQP_URL"
)

// broker is where a relay publishes to.
type broker struct {
	// name is its kind and its hosts, without user and password.
	name string
	to   destination.Broker
	open func(ctx context.Context) (to outbox.Sink, leave func(), err error)
}

// brokerFlags name a broker.
type brokerFlags struct {
	nats, kafka, amqp string
	kafkaTLS          bool
	numbers, idPrefix string
	// direct means that the messages come from no outbox, so Kafka keeps no numbers of them.
	direct bool
}

func (f *brokerFlags) add(to *cobra.Command) {
	flags := to.Flags()
	flags.StringVar(&f.kafka, "kafka", "", "Kafka, as host:port,host:port")
	flags.StringVar(&f.nats, "nats", "", "NATS with JetStream, as nats://host:port")
	flags.StringVar(&f.amqp, "amqp", "", "RabbitMQ, as amqp://host:port/virtual-host")
	flags.BoolVar(&f.kafkaTLS, "kafka-tls", false, "connect to Kafka with TLS")
	if !f.direct {
		flags.StringVar(&f.numbers, "kafka-numbers", defaults.KafkaNumbers, "Config.Numbers of your own relays to Kafka")
		flags.StringVar(&f.idPrefix, "kafka-id-prefix", defaults.KafkaIDPrefix, "Config.IDPrefix of your own relays to Kafka")
	}
	to.MarkFlagsMutuallyExclusive("kafka", "nats", "amqp")
}

// broker returns the broker from the flags, or else from the environment. Errors omit the address, which may contain a
// password.
func (f *brokerFlags) broker(ofServices destination.Broker) (broker, error) {
	if f.kafka == "" && f.nats == "" && f.amqp == "" {
		f.kafka, f.nats, f.amqp = os.Getenv(kafkaVariable), os.Getenv(natsVariable), os.Getenv(amqpVariable)
	}
	switch named := []string{f.kafka, f.nats, f.amqp}; {
	case cmp.Or(named...) == "":
		return broker{}, cli.WrongUse("no broker is named: use --kafka, --nats or --amqp, or set %s, %s or %s", kafkaVariable, natsVariable, amqpVariable)
	case len(strings.Join(named, "")) > max(len(f.kafka), len(f.nats), len(f.amqp)):
		return broker{}, cli.WrongUse("%s, %s and %s name several brokers: choose one by --kafka, --nats or --amqp", kafkaVariable, natsVariable, amqpVariable)
	case f.kafka != "":
		return toKafka(f.kafka, f.kafkaTLS, f.direct, kafka.Config{Numbers: f.numbers, IDPrefix: f.idPrefix})
	case f.nats != "":
		return toNATS(f.nats)
	default:
		return toAMQP(f.amqp, ofServices.Kind == destination.RabbitMQ)
	}
}

func toNATS(address string) (broker, error) {
	servers := strings.Split(address, ",")
	for i, one := range servers {
		if one = strings.TrimSpace(one); !strings.Contains(one, "://") {
			one = "nats://" + one
		}
		if servers[i] = withoutUser(one); servers[i] == "" {
			return broker{}, cli.WrongUse("the address of NATS is not of the form nats://host:port")
		}
	}
	return broker{strings.Join(servers, ","), destination.Broker{Kind: destination.NATS, Hosts: destination.Hosts(address)}, func(context.Context) (outbox.Sink, func(), error) {
		conn, err := natsgo.Connect(address, natsgo.Name("oncebox relay"),
			natsgo.ReconnectBufSize(-1),                             // no delayed sends after a reconnect
			natsgo.PingInterval(5*time.Second),                      // a dead server is noticed within 15 s
			natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort(), // --patience ends it
			natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {})) // the sink also gets these errors
		if err != nil {
			return nil, nil, err
		}
		js, err := jetstream.New(conn)
		if err != nil {
			conn.Close()
			return nil, nil, err
		}
		to, err := natssink.New(js, natssink.Config{})
		return to, conn.Close, err
	}}, nil
}

// toAMQP sends to the queue of a topic's name, or to that exchange, as a service does.
func toAMQP(address string, exchanges bool) (broker, error) {
	name := withoutUser(address)
	parsed, err := amqpgo.ParseURI(address)
	if err != nil || name == "" {
		return broker{}, cli.WrongUse("the address of RabbitMQ is not of the form amqp://host:port/virtual-host")
	}
	config := amqp.Config{URL: address}
	if exchanges {
		config.Route = func(one store.Outgoing) (exchange, routingKey string) { return one.Topic, one.Topic }
	}
	return broker{name, destination.Broker{Kind: destination.RabbitMQ, Hosts: destination.Hosts(address), Space: parsed.Vhost}, func(context.Context) (outbox.Sink, func(), error) {
		conn, err := amqpgo.Dial(address) // fail early: the sink would keep retrying
		if err != nil {
			return nil, nil, err
		}
		_ = conn.Close()
		to, err := amqp.New(config)
		return to, to.Close, err
	}}, nil
}

// withoutUser strips the user, password and options from an address. It returns "" if the address is ambiguous, as
// with an unescaped password.
func withoutUser(address string) string {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" || strings.Contains(parsed.Host+parsed.Path+parsed.RawQuery+parsed.Fragment, "@") {
		return ""
	}
	return parsed.Scheme + "://" + parsed.Host + parsed.Path
}

const (
	kafkaUserVariable     = "ONCEBOX_KAFKA_USER"
	kafkaPasswordVariable = "ONCEBOX_KAFKA_PASSWORD"
)

func toKafka(addresses string, encrypted, direct bool, config kafka.Config) (broker, error) {
	config.Brokers = strings.Split(addresses, ",")
	for _, one := range config.Brokers {
		if _, _, err := net.SplitHostPort(one); err != nil || strings.ContainsAny(one, "@/") {
			return broker{}, cli.WrongUse("the brokers of Kafka are not of the form host:port,host:port; %s and %s log in", kafkaUserVariable, kafkaPasswordVariable)
		}
	}
	if encrypted {
		config.Options = append(config.Options, kgo.DialTLSConfig(new(tls.Config)))
	}
	return broker{"kafka://" + addresses, destination.Broker{Kind: destination.Kafka, Hosts: destination.Hosts(addresses)}, func(ctx context.Context) (outbox.Sink, func(), error) {
		login, err := meetKafka(ctx, config, kafkaLogins(encrypted))
		if err != nil {
			return nil, nil, err
		}
		config.Options = append(config.Options, login)
		if direct {
			to, err := kafka.New(config)
			return to, to.Close, err
		}
		to, err := kafka.NewTransactional(ctx, config)
		if err != nil {
			return nil, nil, err
		}
		return to, to.Close, nil
	}}, nil
}

// kafkaLogins are the ways to log in, the best one first.
func kafkaLogins(encrypted bool) []kgo.Opt {
	user, password := os.Getenv(kafkaUserVariable), os.Getenv(kafkaPasswordVariable)
	if user == "" {
		return []kgo.Opt{kgo.SASL()} // none
	}
	login := scram.Auth{User: user, Pass: password}
	logins := []kgo.Opt{kgo.SASL(login.AsSha512Mechanism()), kgo.SASL(login.AsSha256Mechanism())}
	if encrypted { // PLAIN sends the password itself
		logins = append(logins, kgo.SASL(saslplain.Auth{User: user, Pass: password}.AsMechanism()))
	}
	return logins
}

// meetKafka returns the first login that the brokers support, and fails fast on other errors. It tries one per client,
// because brokers disconnect a client that starts with an unsupported mechanism.
func meetKafka(ctx context.Context, config kafka.Config, logins []kgo.Opt) (login kgo.Opt, err error) {
	ctx, cancel := context.WithTimeout(ctx, defaults.KafkaPublishTimeout)
	defer cancel()
	for _, login = range logins {
		client, err := kgo.NewClient(slices.Concat(config.Options, []kgo.Opt{kgo.SeedBrokers(config.Brokers...), kgo.RequestRetries(0), login})...)
		if err != nil {
			return nil, err
		}
		err = client.Ping(ctx)
		client.Close()
		if !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			return login, err
		}
	}
	return nil, kerr.UnsupportedSaslMechanism
}
