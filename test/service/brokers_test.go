package service_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	sql3 "github.com/ThreeDotsLabs/watermill-sql/v3/pkg/sql"
	sql4 "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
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
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

const day = 24 * time.Hour

func server(t *testing.T, variable string) string {
	t.Helper()
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test`, which starts the servers", variable)
	return os.Getenv(variable)
}

func own(name string) string { return name + "_" + strings.ToLower(rand.Text()[:8]) }

var brokers = map[string]func(t *testing.T) broker.Broker{
	"Postgres": func(*testing.T) broker.Broker { return tables() },
	"Kafka": func(t *testing.T) broker.Broker {
		return kafka.Broker{Addresses: server(t, "ONCEBOX_KAFKA_BROKERS"), Create: true}
	},
	"NATS":     func(t *testing.T) broker.Broker { return nats.Broker{URL: server(t, "ONCEBOX_NATS_URL"), Create: true} },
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
		reading.Consumer.Offsets.Initial = sarama.OffsetOldest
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

func TestService_TakesEffectOnceOnEveryBroker(t *testing.T) {
	t.Parallel()
	for name, connect := range brokers {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			orders, invoices, billing, shipping, mailing := own("orders"), own("invoices"), own("billing"), own("shipping"), own("mailing")
			if name == "watermill-kafka v3" {
				b.makeTopic(orders, nil)
				b.makeTopic(invoices, nil)
			}
			s := open(b, b.database(), b.config(connect(t)))
			var broken atomic.Bool
			broken.Store(true)
			oncebox.Handle(s.Service, billing, orders, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
				if err := errors.Join(notePlaced(ctx, tx, o), oncebox.Publish(ctx, invoices, Invoiced{o.OrderID})); err != nil {
					return err
				}
				if o.OrderID == "o2" && broken.Load() {
					return dedup.Permanent(errors.New("a bug"))
				}
				return nil
			})
			oncebox.Handle(s.Service, billing, orders, notePaid)
			oncebox.Handle(s.Service, shipping, orders, func(ctx context.Context, tx pgx.Tx, o OrderShipped) error {
				return write(ctx, tx, "shipped", o.OrderID)
			})
			oncebox.Handle(s.Service, mailing, invoices, func(ctx context.Context, tx pgx.Tx, o Invoiced) error { return write(ctx, tx, "mailed", o.OrderID) })
			s.Configure(func(c *oncebox.Settings) { c.Batch = 10 }, billing)
			s.start()

			send(s, orders, OrderShipped{"o1"}, OrderPlaced{"o1", 100}, OrderPlaced{"o1", 100}, OrderPaid{"o1", 100}, OrderPlaced{"o2", 5}, OrderPlaced{"o1", 999})
			s.await(billing+" dead", 2)
			s.await(shipping+" ignored", 5)
			s.await(mailing+" claimed", 1)
			require.ElementsMatch(t, []string{"shipped o1", "placed o1 100", "paid o1 100", "mailed o1"}, b.book())

			broken.Store(false)
			for _, letter := range s.letters(billing) {
				if letter.Class != dedup.ClassKeyReused {
					_, err := s.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "fixed"}})
					require.NoError(t, err)
				}
			}
			b.exec(`UPDATE ` + b.db.Schema + `.outbox_delayed SET due_at = now()`) // on NATS, a redrive waits for two minutes
			s.await(mailing+" claimed", 2)
			require.NoError(t, s.stop())
			require.ElementsMatch(t, []string{"shipped o1", "placed o1 100", "paid o1 100", "mailed o1", "placed o2 5", "mailed o2"}, b.book())
			require.Len(t, s.letters(billing), 1)
			require.Empty(t, s.letters(shipping))
		})
	}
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
		told               bool
	}{
		"Kafka, 30 days":           {onKafka(map[string]*string{"retention.ms": new("2592000000"), "segment.ms": new("86400000")}), 0, 31 * day, 32 * day, false},
		"Kafka, compacted":         {onKafka(map[string]*string{"cleanup.policy": new("compact")}), 0, 0, 7 * day, true},
		"NATS, 20 days":            {onNATS(20 * day), 0, 20 * day, 21 * day, false},
		"NATS, an hour":            {onNATS(time.Hour), 0, time.Hour, 7 * day, false},
		"NATS, no limit, declared": {onNATS(0), 9 * day, 9 * day, 10 * day, true},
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
			require.Equal(t, c.told, strings.Contains(b.log.String(), "claims are kept for a limited time"))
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

func TestPostgresBroker_PublishesIntoTablesOfWatermill(t *testing.T) {
	b := setup(t)
	b.exec(`CREATE TABLE public.watermill_queue ("offset" serial PRIMARY KEY, uuid varchar(36) NOT NULL, payload json, metadata json, acked boolean DEFAULT false)`)
	s := b.shop()
	s.start()
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		return errors.Join(
			s.PublishTx(t.Context(), tx, "queue", []byte("secret, and no JSON")), s.PublishTx(t.Context(), tx, strings.Repeat("long", 15), Invoiced{"o0"}),
			s.PublishTx(t.Context(), tx, "queue", Invoiced{"o1"}), s.PublishTx(t.Context(), tx, `a"b`, Invoiced{"o2"}))
	}))
	b.until("one is dead, and one waits", func() bool {
		return strings.Contains(b.log.String(), "Subscriber.Tables") && len(b.column(`SELECT 'dead' FROM `+b.db.Schema+`.outbox_parked WHERE dead_at IS NOT NULL`)) == 1
	})
	require.NoError(t, s.stop())
	require.Equal(t, []string{`{"order_id":"o1"} Invoiced o1`},
		b.column(`SELECT concat_ws(' ', payload, metadata->>'name', metadata->>'oncebox_ordering_key') FROM public.watermill_queue`))
	require.Equal(t, []string{`{"order_id":"o2"}`}, b.column(`SELECT convert_from(payload, 'UTF8') FROM public."watermill_a""b"`))
	require.NotContains(t, b.log.String(), "secret")
}

func TestPostgresBroker_StopsAKeyAtItsFailureAndKnowsAnOutage(t *testing.T) {
	b := setup(t)
	b.exec(`CREATE TABLE public.watermill_queue ("offset" serial, uuid text, payload json, metadata json)`)
	pool, err := pgxpool.NewWithConfig(t.Context(), b.db.Pool.Config())
	require.NoError(t, err)
	defer pool.Close()
	conn, err := tables().Connect(t.Context(), broker.Service{Pool: pool, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	sink, err := conn.Sink(t.Context())
	require.NoError(t, err)
	var page outbox.Page
	for i, one := range [][2]string{{"a", "1"}, {"a", "no JSON"}, {"a", "3"}, {"b", "4"}} {
		page.Messages = append(page.Messages, store.Outgoing{Number: int64(i), Message: store.Message{Topic: "queue", Key: one[0], Payload: []byte(one[1])}})
	}
	results := sink.Publish(t.Context(), page)
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]))
	require.ErrorIs(t, results[2], outbox.ErrNotTried)
	require.ElementsMatch(t, []string{"1", "4"}, b.column(`SELECT payload::text FROM public.watermill_queue`))

	pool.Close()
	for _, err := range sink.Publish(t.Context(), page) {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
}

func TestSubscribers_WarnOfATopicThatOutlastsTheClaims(t *testing.T) {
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

	for keeps, sub := range map[string]message.Subscriber{"for 336h0m0s": onKafka, "without a time limit": onNATS} {
		messages, err := sub.Subscribe(t.Context(), topic)
		require.NoError(t, err)
		msg := <-messages
		for _, retention := range []time.Duration{7 * day, 15 * day} {
			var log lines
			billing, err := consumer.New(memory.New(), consumer.Config{
				Name: "billing", Key: consumer.MessageUUID(), Retention: retention, Horizon: 3 * day, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			require.NoError(t, err)
			_, err = billing.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg)
			require.NoError(t, err)
			require.Equal(t, sub == onNATS || retention < 14*day, strings.Contains(log.String(), `keeps="`+keeps+`"`), log.String())
		}
		msg.Ack()
		require.NoError(t, sub.Close())
	}
}
