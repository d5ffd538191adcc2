//go:build !nokafka && !norabbitmq

package service_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	wmkafka "github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	wmsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	natsgo "github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
)

// subscriberMaker makes a subscriber of one of Watermill's adapters.
type subscriberMaker func(*testing.T) (message.Subscriber, error)

func kafkaAdapter(change func(*wmkafka.SubscriberConfig)) subscriberMaker {
	return func(t *testing.T) (message.Subscriber, error) {
		reading := wmkafka.DefaultSaramaSubscriberConfig()
		reading.Consumer.Offsets.Initial, reading.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
		config := wmkafka.SubscriberConfig{
			Brokers: strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ","), ConsumerGroup: "billing", Unmarshaler: wmkafka.DefaultMarshaler{}, OverwriteSaramaConfig: reading,
		}
		change(&config)
		return wmkafka.NewSubscriber(config, nil)
	}
}

func amqpAdapter(change func(*wmamqp.Config)) subscriberMaker {
	return func(t *testing.T) (message.Subscriber, error) {
		config := wmamqp.NewDurableQueueConfig(server(t, "ONCEBOX_AMQP_URL"))
		change(&config)
		return wmamqp.NewSubscriber(config, watermill.NopLogger{})
	}
}

func natsAdapter(config wmnats.JetStreamConfig) subscriberMaker {
	return func(t *testing.T) (message.Subscriber, error) {
		return wmnats.NewSubscriber(wmnats.SubscriberConfig{URL: server(t, "ONCEBOX_NATS_URL"), JetStream: config}, nil)
	}
}

func brokerDatabase(t *testing.T) wmsql.Beginner {
	db := stdlib.OpenDB(*alone(t))
	t.Cleanup(func() { _ = db.Close() })
	return wmsql.BeginnerFromStdSQL(db)
}

// routedShop returns a service with one handler on a router of its own.
func (b *bed) routedShop(from message.Subscriber, topic string, handle func(context.Context, *message.Message) error) *shop[pgx.Tx] {
	return b.routedOn(nil, from, topic, handle)
}

func (b *bed) routedOn(on broker.Broker, from message.Subscriber, topic string, handle func(context.Context, *message.Message) error) *shop[pgx.Tx] {
	config := b.config(on)
	config.NoRelay = true
	s, router := open(b, b.database(), config), message.NewDefaultRouter(nil)
	db := oncebox.Joined(s.Service)
	router.AddConsumerHandler("billing", topic, s.Subscriber("billing", from), func(msg *message.Message) error {
		_, err := db.Exec(msg.Context(), `INSERT INTO public.book (line) VALUES ($1)`, msg.UUID)
		return errors.Join(err, handle(msg.Context(), msg))
	}).AddMiddleware(s.Middleware("billing", consumer.MessageUUID()))
	s.Route(router)
	return s
}

func TestAdapters_ASubscriberThatWouldLoseMessagesIsRefused(t *testing.T) {
	t.Parallel()
	for remedy, makeSubscriber := range map[string]subscriberMaker{
		"set ConsumerGroup": kafkaAdapter(func(c *wmkafka.SubscriberConfig) { c.ConsumerGroup = "" }),
		"OffsetOldest": kafkaAdapter(func(c *wmkafka.SubscriberConfig) {
			c.OverwriteSaramaConfig.Consumer.Offsets.Initial = sarama.OffsetNewest
		}),
		"ReadCommitted":    kafkaAdapter(func(c *wmkafka.SubscriberConfig) { c.OverwriteSaramaConfig = nil }),
		"NoRequeueOnNack":  amqpAdapter(func(c *wmamqp.Config) { c.Consume.NoRequeueOnNack = true }),
		"Queue.Durable":    amqpAdapter(func(c *wmamqp.Config) { c.Queue.Durable = false }),
		"Queue.AutoDelete": amqpAdapter(func(c *wmamqp.Config) { c.Queue.AutoDelete = true }),
		"Queue.Exclusive":  amqpAdapter(func(c *wmamqp.Config) { c.Queue.Exclusive = true }),
		"enable JetStream": natsAdapter(wmnats.JetStreamConfig{Disabled: true}),
		"ManualAck":        natsAdapter(wmnats.JetStreamConfig{SubscribeOptions: []natsgo.SubOpt{natsgo.AckExplicit()}}),
		"AckNone":          natsAdapter(wmnats.JetStreamConfig{SubscribeOptions: []natsgo.SubOpt{natsgo.ManualAck(), natsgo.AckNone()}}),
		"AckAll":           natsAdapter(wmnats.JetStreamConfig{SubscribeOptions: []natsgo.SubOpt{natsgo.ManualAck(), natsgo.AckAll()}}),
		"MaxDeliver":       natsAdapter(wmnats.JetStreamConfig{SubscribeOptions: []natsgo.SubOpt{natsgo.MaxDeliver(3), natsgo.ManualAck()}}),
		"SubscribeBatchSize": func(t *testing.T) (message.Subscriber, error) {
			return wmsql.NewDelayedPostgreSQLSubscriber(brokerDatabase(t), wmsql.DelayedPostgreSQLSubscriberConfig{})
		},
	} {
		t.Run(remedy, func(t *testing.T) {
			b := setup(t)
			lossy, err := makeSubscriber(t)
			require.NoError(t, err)
			t.Cleanup(func() { _ = lossy.Close() })
			require.ErrorContains(t, b.routedShop(lossy, "orders", nil).try(), remedy, "on a router")

			config := b.config(pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) { return makeSubscriber(t) }})
			config.NoRelay = true
			typed := open(b, b.database(), config)
			oncebox.Handle(typed.Service, "shipping", "orders", notePlaced)
			require.ErrorContains(t, typed.try(), remedy, "as a broker")

			billing, err := consumer.New(typed.Store(), consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
			require.NoError(t, err)
			_, err = billing.Defer(lossy, consumer.DeferConfig{OrderingKey: func(*message.Message) string { return "" }})
			require.ErrorContains(t, err, remedy, "without a service")
		})
	}
}

func onTablesOfV4(schema wmsql.SchemaAdapter, offsets wmsql.OffsetsAdapter, group string) func(*testing.T, string) (message.Publisher, subscriberMaker) {
	return func(t *testing.T, _ string) (message.Publisher, subscriberMaker) {
		db := brokerDatabase(t)
		publisher, err := wmsql.NewPublisher(db, wmsql.PublisherConfig{SchemaAdapter: schema, AutoInitializeSchema: true}, nil)
		require.NoError(t, err)
		return publisher, func(*testing.T) (message.Subscriber, error) {
			return wmsql.NewSubscriber(db, wmsql.SubscriberConfig{
				ConsumerGroup: group, SchemaAdapter: schema, OffsetsAdapter: offsets, InitializeSchema: true, PollInterval: 50 * time.Millisecond, ResendInterval: time.Millisecond,
			}, nil)
		}
	}
}

// onPushDurable has an AckWait that outlasts a slow start, so that no copy is on its way when a test stops. watermill-nats v2.1.3 closes its channel
// without waiting for its own delivery, which the race detector reports.
func onPushDurable(t *testing.T, topic string) (message.Publisher, subscriberMaker) {
	conn, err := natsgo.Connect(server(t, "ONCEBOX_NATS_URL"))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := conn.JetStream()
	require.NoError(t, err)
	_, err = js.AddStream(&natsgo.StreamConfig{Name: topic})
	require.NoError(t, err)
	t.Cleanup(func() { _ = js.DeleteStream(topic) })
	_, err = js.AddConsumer(topic, &natsgo.ConsumerConfig{
		Durable: "billing", DeliverSubject: natsgo.NewInbox(), AckPolicy: natsgo.AckExplicitPolicy, AckWait: 15 * time.Second, MaxAckPending: 1,
	})
	require.NoError(t, err)
	publisher, err := wmnats.NewPublisher(wmnats.PublisherConfig{URL: conn.ConnectedUrl()}, nil)
	require.NoError(t, err)
	return publisher, natsAdapter(wmnats.JetStreamConfig{DurablePrefix: "billing", SubscribeOptions: []natsgo.SubOpt{natsgo.Bind(topic, "billing"), natsgo.ManualAck()}})
}

func TestAdapters_ASubscriberThatIsRefusedTakesNoMessage(t *testing.T) {
	b, topic := setup(t), "orders_"+strings.ToLower(rand.Text()[:10])
	publisher, makeSubscriber := onPushDurable(t, topic)
	t.Cleanup(func() { _ = publisher.Close() })
	require.NoError(t, publisher.Publish(topic, message.NewMessage("o1", []byte("{}"))))
	var subscriptions atomic.Int32
	lossy, err := wmnats.NewSubscriber(wmnats.SubscriberConfig{
		URL: server(t, "ONCEBOX_NATS_URL"), JetStream: wmnats.JetStreamConfig{DurablePrefix: "billing", SubscribeOptions: []natsgo.SubOpt{natsgo.Bind(topic, "billing")}},
		SubjectCalculator: func(group, subject string) *wmnats.SubjectDetail {
			subscriptions.Add(1)
			return wmnats.DefaultSubjectCalculator(group, subject)
		},
	}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = lossy.Close() })
	require.ErrorContains(t, b.routedShop(lossy, topic, nil).try(), "ManualAck")
	require.Zero(t, subscriptions.Load())

	safe, err := makeSubscriber(t)
	require.NoError(t, err)
	b.routedShop(safe, topic, func(context.Context, *message.Message) error { return nil }).start()
	b.until("the message is booked", func() bool { return len(b.book()) == 1 })
}

func TestAdapters_ARoutedHandlerKeepsCountAndOrderThroughCopiesAFailureAndARestart(t *testing.T) {
	t.Parallel()
	const orders = 12
	for name, connect := range map[string]func(t *testing.T, topic string) (message.Publisher, subscriberMaker){
		"watermill-sql v4":          onTablesOfV4(wmsql.DefaultPostgreSQLSchema{}, wmsql.DefaultPostgreSQLOffsetsAdapter{}, "billing"),
		"watermill-sql v4, a queue": onTablesOfV4(wmsql.PostgreSQLQueueSchema{SubscribeBatchSize: 1}, wmsql.PostgreSQLQueueOffsetsAdapter{}, ""),
		"watermill-nats":            onPushDurable,
	} {
		t.Run(name, func(t *testing.T) {
			b, topic := setup(t), "orders_"+strings.ToLower(rand.Text()[:10])
			publisher, makeSubscriber := connect(t, topic)
			t.Cleanup(func() { _ = publisher.Close() })
			var sent []string
			for number := range orders {
				sent = append(sent, fmt.Sprint("o", number))
				for range 2 {
					require.NoError(t, publisher.Publish(topic, message.NewMessage(sent[number], []byte("{}"))))
				}
			}
			start := func(handle func(context.Context, *message.Message) error) *shop[pgx.Tx] {
				from, err := makeSubscriber(t)
				require.NoError(t, err)
				s := b.routedShop(from, topic, handle)
				s.start()
				return s
			}

			var hasFailed, isInFlight atomic.Bool
			first := start(func(ctx context.Context, msg *message.Message) error {
				switch {
				case msg.UUID == "o2" && !hasFailed.Swap(true):
					return errors.New("not yet")
				case msg.UUID == "o6":
					isInFlight.Store(true)
					<-ctx.Done()
				}
				return ctx.Err()
			})
			b.until("the seventh order runs", isInFlight.Load)
			require.NoError(t, first.stop())
			require.Equal(t, sent[:6], b.book())

			second := start(func(context.Context, *message.Message) error { return nil })
			b.until("all are booked", func() bool { return len(b.book()) >= orders })
			second.await("billing duplicate", orders/2)
			require.Equal(t, sent, b.book())
			require.Empty(t, second.letters("billing"))
		})
	}
}

func recordKeyFromContext(msg *message.Message) string {
	key, _ := wmkafka.MessageKeyFromCtx(msg.Context())
	return string(key)
}

func TestAdapters_BothSubscribersOfKafkaKeepOneOrder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		beginsWithAdapter bool
		key               string
		orderingKey       func(*message.Message) string
	}{
		"from the adapter":                        {true, "k1", nil},
		"back to the adapter":                     {false, "k1", nil},
		"back to the adapter, with a binary key":  {false, "\x00\xff", nil},
		"from the adapter, by MessageKeyFromCtx":  {true, "k1", recordKeyFromContext},
		"by MessageKeyFromCtx, with a binary key": {true, "\x00\xff", recordKeyFromContext},
	} {
		t.Run(name, func(t *testing.T) {
			b, topic, addresses := setup(t), "orders_"+strings.ToLower(rand.Text()[:10]), server(t, "ONCEBOX_KAFKA_BROKERS")
			b.makeTopic(topic, nil)
			producer, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses, ",")...))
			require.NoError(t, err)
			t.Cleanup(producer.Close)
			sentAt := time.Now().Truncate(time.Millisecond)
			produce := func(id, key string) {
				require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{
					Topic: topic, Key: []byte(key), Value: []byte("{}"), Timestamp: sentAt, Headers: []kgo.RecordHeader{{Key: wmkafka.UUIDHeaderKey, Value: []byte(id)}},
				}).FirstErr())
			}
			var isMended atomic.Bool
			var records sync.Map // what the last run of each message has found in its context
			start := func(withAdapter bool) *shop[pgx.Tx] {
				var from message.Subscriber
				if withAdapter {
					from, err = kafkaAdapter(func(c *wmkafka.SubscriberConfig) { c.ConsumerGroup = topic })(t)
					require.NoError(t, err)
				}
				s := b.routedOn(kafka.Broker{Addresses: addresses}, from, topic, func(ctx context.Context, msg *message.Message) error {
					partition, hasPartition := wmkafka.MessagePartitionFromCtx(ctx)
					offset, _ := wmkafka.MessagePartitionOffsetFromCtx(ctx)
					stamp, _ := wmkafka.MessageTimestampFromCtx(ctx)
					records.Store(msg.UUID, []any{recordKeyFromContext(msg), hasPartition && partition == 0, offset, stamp.UnixMilli()})
					if msg.UUID == "first" && !isMended.Load() {
						return errors.New("not yet")
					}
					return nil
				})
				s.Configure(func(settings *oncebox.Settings) {
					settings.Group, settings.Defer.OrderingKey, settings.MaxAttempts, settings.NackDelay = topic, c.orderingKey, 1000, 100*time.Millisecond
				})
				s.start()
				return s
			}

			produce("first", c.key)
			produce("other", "k2")
			before := start(c.beginsWithAdapter)
			b.until("another key has passed the failure", func() bool { return len(b.book()) == 1 })
			require.NoError(t, before.stop())

			produce("second", c.key)
			produce("last", "k2")
			start(!c.beginsWithAdapter)
			b.until("the other key has gone on", func() bool { return slices.Contains(b.book(), "last") })
			isMended.Store(true)
			b.until("all are booked", func() bool { return len(b.book()) == 4 })
			require.Equal(t, []string{"other", "last", "first", "second"}, b.book())
			found, _ := records.Load("second")
			require.Equal(t, []any{c.key, true, int64(2), sentAt.UnixMilli()}, found, "in a run from the database")
		})
	}
}
