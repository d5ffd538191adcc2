//go:build !nokafka && !norabbitmq

package service_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	sql3 "github.com/ThreeDotsLabs/watermill-sql/v3/pkg/sql"
	sql4 "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	kafkasub "github.com/oncebox/oncebox/consumer/kafka"
	natssub "github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

func init() {
	maps.Copy(brokers, withOtherClients)
	topicMakers["watermill-kafka v3"] = func(b *bed, topic string) { b.makeTopic(topic, nil) }
}

var withOtherClients = map[string]func(t *testing.T) broker.Broker{
	"Kafka": func(t *testing.T) broker.Broker {
		return kafka.Broker{Addresses: server(t, "ONCEBOX_KAFKA_BROKERS"), Create: true}
	},
	"RabbitMQ": func(t *testing.T) broker.Broker { return amqp.Broker{URL: server(t, "ONCEBOX_AMQP_URL"), Create: true} },

	"watermill-kafka v3": watermillKafka,
	"watermill-sql v3": func(t *testing.T) broker.Broker {
		db := stdlib.OpenDB(*alone(t))
		t.Cleanup(func() { _ = db.Close() })
		publisher, err := sql3.NewPublisher(db, sql3.PublisherConfig{SchemaAdapter: sql3.DefaultPostgreSQLSchema{}, AutoInitializeSchema: true}, nil)
		require.NoError(t, err)
		return pubsub.Broker{Publisher: publisher, Horizon: day, Subscriber: func(group string) (message.Subscriber, error) {
			return sql3.NewSubscriber(db, sql3.SubscriberConfig{
				ConsumerGroup: group, SchemaAdapter: sql3.DefaultPostgreSQLSchema{}, OffsetsAdapter: sql3.DefaultPostgreSQLOffsetsAdapter{},
				InitializeSchema: true, PollInterval: 50 * time.Millisecond, ResendInterval: time.Millisecond,
			}, nil)
		}}
	},
	"watermill-sql v4": func(t *testing.T) broker.Broker {
		db := stdlib.OpenDB(*alone(t))
		t.Cleanup(func() { _ = db.Close() })
		publisher, err := sql4.NewPublisher(sql4.BeginnerFromStdSQL(db), sql4.PublisherConfig{SchemaAdapter: sql4.DefaultPostgreSQLSchema{}, AutoInitializeSchema: true}, nil)
		require.NoError(t, err)
		return pubsub.Broker{Publisher: publisher, Horizon: day, Subscriber: func(group string) (message.Subscriber, error) {
			return sql4.NewSubscriber(sql4.BeginnerFromStdSQL(db), sql4.SubscriberConfig{
				ConsumerGroup: group, SchemaAdapter: sql4.DefaultPostgreSQLSchema{}, OffsetsAdapter: sql4.DefaultPostgreSQLOffsetsAdapter{},
				InitializeSchema: true, PollInterval: 50 * time.Millisecond, ResendInterval: time.Millisecond,
			}, nil)
		}}
	},
}

// alone returns a database for watermill-sql.
func alone(t *testing.T) *pgx.ConnConfig {
	t.Helper()
	config, err := pgx.ParseConfig(pgtest.Empty(t))
	require.NoError(t, err)
	return config
}

func watermillKafka(t *testing.T) broker.Broker {
	addresses := strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ",")
	marshaler := wmkafka.NewWithPartitioningMarshaler(func(_ string, msg *message.Message) (string, error) {
		return msg.Metadata.Get(outbox.MetadataKey), nil
	})
	sending := wmkafka.DefaultSaramaSyncPublisherConfig()
	sending.Producer.RequiredAcks, sending.Producer.Idempotent, sending.Net.MaxOpenRequests = sarama.WaitForAll, true, 1
	publisher, err := wmkafka.NewPublisher(wmkafka.PublisherConfig{Brokers: addresses, Marshaler: marshaler, OverwriteSaramaConfig: sending}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = publisher.Close() })
	return pubsub.Broker{Publisher: publisher, Horizon: 14 * day, Subscriber: func(group string) (message.Subscriber, error) {
		reading := wmkafka.DefaultSaramaSubscriberConfig()
		reading.Consumer.Offsets.Initial, reading.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
		return wmkafka.NewSubscriber(wmkafka.SubscriberConfig{
			Brokers: addresses, ConsumerGroup: group, Unmarshaler: marshaler, OverwriteSaramaConfig: reading,
		}, watermill.NopLogger{})
	}}
}

func admin(t *testing.T) *kadm.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ",")...))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// makeTopic creates a Kafka topic, and waits until its settings can be read.
func (b *bed) makeTopic(name string, settings map[string]*string) {
	b.t.Helper()
	cluster := admin(b.t)
	_, err := cluster.CreateTopic(b.t.Context(), 1, 1, settings, name)
	require.NoError(b.t, err)
	b.until("the topic is known", func() bool {
		found, err := cluster.DescribeTopicConfigs(b.t.Context(), name)
		return err == nil && found[0].Err == nil
	})
}

func TestService_KeepsClaimsLongerThanTheBrokerKeepsMessages(t *testing.T) {
	t.Parallel()
	onKafka := func(settings map[string]*string) func(*bed, string) broker.Broker {
		return func(b *bed, topic string) broker.Broker {
			b.makeTopic(topic, settings)
			return kafka.Broker{Addresses: server(b.t, "ONCEBOX_KAFKA_BROKERS"), AtLeastOnce: true}
		}
	}
	onNATS := func(keeps time.Duration) func(*bed, string) broker.Broker {
		return func(b *bed, topic string) broker.Broker {
			conn, err := natsgo.Connect(server(b.t, "ONCEBOX_NATS_URL"))
			require.NoError(b.t, err)
			defer conn.Close()
			js, err := jetstream.New(conn)
			require.NoError(b.t, err)
			stream, err := js.CreateStream(b.t.Context(), jetstream.StreamConfig{Name: topic, Subjects: []string{topic}, MaxAge: keeps})
			require.NoError(b.t, err)
			_, err = stream.CreateConsumer(b.t.Context(), jetstream.ConsumerConfig{Durable: topic, AckWait: time.Minute}) // as package consumer/nats leaves it
			require.NoError(b.t, err)
			return nats.Broker{URL: server(b.t, "ONCEBOX_NATS_URL")}
		}
	}
	for name, c := range map[string]struct {
		on                 func(b *bed, topic string) broker.Broker
		declared           time.Duration
		horizon, retention time.Duration
	}{
		"Kafka, 30 days":           {onKafka(map[string]*string{"retention.ms": new("2592000000"), "segment.ms": new("86400000")}), 0, 31 * day, 32 * day},
		"Kafka, compacted":         {onKafka(map[string]*string{"cleanup.policy": new("compact")}), 0, 0, 7 * day},
		"NATS, 20 days":            {onNATS(20 * day), 0, 20 * day, 21 * day},
		"NATS, an hour":            {onNATS(time.Hour), 0, time.Hour, 7 * day},
		"NATS, no limit, declared": {onNATS(0), 9 * day, 9 * day, 10 * day},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			topic := own("orders")
			s := open(b, b.database(), b.config(c.on(b, topic)))
			oncebox.Handle(s.Service, topic, topic, notePlaced)
			s.Configure(func(settings *oncebox.Settings) { settings.Horizon = c.declared })
			s.start()
			send(s, topic, OrderPlaced{"o1", 1})
			s.await(topic+" claimed", 1)
			report := s.lastReport()
			require.Equal(t, c.horizon, report.Settings.Horizon)
			require.Equal(t, c.retention, report.Consumer.Retention)
			require.NotContains(t, b.log.String(), "claims are kept", "that is for the doctor to say")
		})
	}
}

func TestService_NamesATopicThatIsMissing(t *testing.T) {
	b := setup(t)
	for _, on := range []broker.Broker{
		kafka.Broker{Addresses: server(t, "ONCEBOX_KAFKA_BROKERS"), AtLeastOnce: true}, nats.Broker{URL: server(t, "ONCEBOX_NATS_URL")},
	} {
		s := open(b, b.database(), b.config(on))
		oncebox.Handle(s.Service, "billing", "no_such_topic", notePlaced)
		require.Regexp(t, `consumer "billing": topic "no_such_topic": .*set the broker's Create`, s.Run(t.Context()))
	}
}

func TestService_OfOneOfSeveralDatabasesNeedsAQueueOfItsOwn(t *testing.T) {
	b := setup(t)
	namespace.Attach(b.db.Pool, namespace.Offer{Name: "eu1"})
	name, topic := own("billing"), own("orders")
	deploy := func(group string) *shop[pgx.Tx] {
		s := open(b, oncebox.Pool(b.db.Pool, postgres.Config{Schema: b.db.Schema}), b.config(brokers["RabbitMQ"](t)))
		oncebox.Handle(s.Service, name, topic, notePlaced)
		s.Configure(func(c *oncebox.Settings) { c.Group = group })
		return s
	}
	require.ErrorContains(t, deploy("").Run(t.Context()), "Configure a Group with the database's name")
	s := deploy(name + "_eu1")
	s.start()
	send(s, topic, OrderPlaced{"o1", 1})
	s.await(name+" claimed", 1)
}

func TestService_ErrorsOfBrokersShowNoPassword(t *testing.T) {
	b := setup(t)
	for _, on := range []broker.Broker{
		nats.Broker{URL: "nats://shop:hunter2%zz@localhost:1"}, amqp.Broker{URL: "amqp://shop:hunter2%zz@localhost:1"},
		kafka.Broker{Addresses: "kafka://shop:hunter2@localhost:1"},
	} {
		err := oncebox.New(oncebox.Postgres("postgres://shop:hunter2%zz@localhost:1"), b.config(on)).Run(t.Context())
		require.ErrorContains(t, err, "Broker: ")
		require.ErrorContains(t, err, "database: ")
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestSubscribers_TellTheMiddlewareHowLongToKeepClaims(t *testing.T) {
	b := setup(t)
	topic := own("orders")
	b.makeTopic(topic, nil)
	producer, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ",")...))
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	onKafka, err := kafkasub.NewSubscriber(kafkasub.Config{Brokers: strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ","), Group: topic})
	require.NoError(t, err)

	conn, err := natsgo.Connect(server(t, "ONCEBOX_NATS_URL"))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: topic})
	require.NoError(t, err)
	_, err = js.Publish(t.Context(), topic, nil)
	require.NoError(t, err)
	onNATS, err := natssub.NewSubscriber(natssub.Config{Conn: conn, Stream: topic, Durable: topic})
	require.NoError(t, err)

	for keeps, sub := range map[time.Duration]message.Subscriber{15 * day: onKafka, horizon.Indefinite: onNATS} {
		messages, err := sub.Subscribe(t.Context(), topic)
		require.NoError(t, err)
		msg := <-messages
		for stated, want := range map[time.Duration]time.Duration{0: keeps, 3 * day: 7 * day} {
			st := memory.New()
			billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.MessageUUID(), Horizon: stated})
			require.NoError(t, err)
			_, err = billing.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg)
			require.NoError(t, err)
			reports, err := st.Reports(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, want, reports[0].Settings.Retention, "with the Horizon %v", stated)
		}
		msg.Ack()
		require.NoError(t, sub.Close())
	}
}
