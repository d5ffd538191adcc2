package existing_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	confluent "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/libraries/databases/existing/loops"
)

// back is how soon the messages of a killed process come again.
const back = 4 * time.Second

type client struct {
	broker string
	read   func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error
}

func groupOf(topic string) string { return brokers.Group + "-" + topic }

var clients = map[string]client{
	"kafka-go": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		return loops.KafkaGo(ctx, kafka.ReaderConfig{
			Brokers: []string{at.Kafka}, GroupID: groupOf(topic), Topic: topic, SessionTimeout: back, HeartbeatInterval: back / 8, MaxWait: back / 8, JoinGroupBackoff: back / 8,
		}, feed)
	}},
	"sarama": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		config := sarama.NewConfig()
		config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = sarama.OffsetOldest, back, back/8
		group, err := sarama.NewConsumerGroup([]string{at.Kafka}, groupOf(topic), config)
		if err != nil {
			return err
		}
		defer group.Close()
		return loops.Sarama(ctx, group, topic, feed)
	}},
	"franz-go": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		return loops.FranzGo(ctx, []kgo.Opt{
			kgo.SeedBrokers(at.Kafka), kgo.ConsumerGroup(groupOf(topic)), kgo.ConsumeTopics(topic),
			kgo.SessionTimeout(back), kgo.HeartbeatInterval(back / 8), kgo.AutoCommitInterval(100 * time.Millisecond),
		}, feed)
	}},
	"franz-go with workers": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		return loops.FranzGoWorkers(ctx, []kgo.Opt{
			kgo.SeedBrokers(at.Kafka), kgo.ConsumerGroup(groupOf(topic)), kgo.ConsumeTopics(topic),
			kgo.SessionTimeout(back), kgo.HeartbeatInterval(back / 8), kgo.AutoCommitInterval(100 * time.Millisecond),
		}, feed)
	}},
	"confluent-kafka-go": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		return loops.Confluent(ctx, confluent.ConfigMap{
			"bootstrap.servers": at.Kafka, "group.id": groupOf(topic),
			"session.timeout.ms": int(back.Milliseconds()), "heartbeat.interval.ms": 500, "auto.commit.interval.ms": 100,
		}, topic, feed)
	}},
	"amqp091": {brokers.RabbitMQ, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		return loops.AMQP(ctx, at.RabbitMQ, topic, feed)
	}},
	"nats.go": {brokers.NATS, func(ctx context.Context, at brokers.Addresses, topic string, feed loops.Feed) error {
		conn, err := nats.Connect(at.NATS, nats.MaxReconnects(-1))
		if err != nil {
			return err
		}
		defer conn.Close()
		js, _ := jetstream.New(conn) // it fails only for its options
		durable, err := js.CreateOrUpdateConsumer(ctx, topic, jetstream.ConsumerConfig{Durable: brokers.Group, AckWait: back, MaxAckPending: 1})
		if err != nil {
			return err
		}
		return loops.NATS(ctx, durable, feed)
	}},
}

const jobVariable = "ONCEBOX_LOOP"

// job is one life of a program. It kills itself in its tenth run, before the COMMIT or after it, or else at each run of one order.
type job struct {
	Loop, DSN, Topic      string
	DiesBefore, DiesAfter bool
	DiesOf                string
	At                    brokers.Addresses
}

func TestMain(m *testing.M) {
	var told job
	if json.Unmarshal([]byte(os.Getenv(jobVariable)), &told) != nil {
		os.Exit(m.Run())
	}
	fmt.Fprintln(os.Stderr, told.Loop, "has ended:", told.run(context.Background()))
	os.Exit(1)
}

func dieIf(it bool) {
	if it {
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}

func (j job) run(ctx context.Context) error {
	pool, err := sql.Open("pgx", j.DSN)
	if err != nil {
		return err
	}
	if err := migrations.UpSQL(ctx, pool, migrations.Options{}); err != nil {
		return err
	}
	broker, err := brokers.Open(ctx, clients[j.Loop].broker, j.At)
	if err != nil {
		return err
	}
	feed := &loop.Broker{Horizon: 14 * 24 * time.Hour}
	if feed.Sink, _, err = broker.Sink(ctx); err != nil {
		return err
	}
	s := oncebox.New(oncebox.SQL(pool, postgres.Config{}), oncebox.Config{Broker: feed, NoSignals: true})
	st := s.Store().(*postgres.SQLStore)
	db := st.Joined()
	var runs, commits atomic.Int32
	config := consumer.Config{
		Name: "billing", Key: consumer.JSONFields("id"), MaxAttempts: 3, NackDelay: 10 * time.Millisecond,
		OnEvent: func(_ context.Context, e consumer.Event) {
			dieIf(j.DiesAfter && e.Kind == consumer.EventClaimed && commits.Add(1) == 10)
		},
	}
	bill := func(ctx context.Context, _ *sql.Tx, payload []byte) error {
		var order struct {
			ID    string
			Cents int
		}
		unread := json.Unmarshal(payload, &order)
		_, err := db.ExecContext(ctx, `INSERT INTO invoices VALUES ($1, $2)`, order.ID, order.Cents)
		dieIf(j.DiesBefore && runs.Add(1) == 10 || order.ID == j.DiesOf)
		return errors.Join(unread, err, outbox.Append(ctx, st, outbox.Message{Topic: j.Topic + "_invoices", Key: order.ID, Payload: payload}))
	}
	oncebox.Handle(s, "billing", j.Topic, bill)
	s.Configure(func(c *oncebox.Settings) { c.Config = config })
	s.Go(func(ctx context.Context) error {
		return loops.Again(ctx, func(ctx context.Context) error { return clients[j.Loop].read(ctx, j.At, j.Topic, feed) })
	})
	return s.Run(ctx)
}

const invoices = `CREATE TABLE invoices (order_id text, cents bigint CONSTRAINT positive CHECK (cents > 0))`

func (b *bed) live(told job) *child.Process {
	told.DSN, told.Topic, told.At = b.dsn, b.topic, b.at
	process, err := child.Start(child.Self(b.t.Context(), child.JSON(jobVariable, told)))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { process.End(syscall.SIGKILL) })
	return process
}

func (b *bed) hasInvoices(count int) {
	b.t.Helper()
	require.Equal(b.t, []int{count, count}, []int{b.number(`SELECT count(*) FROM invoices`), b.number(`SELECT count(DISTINCT order_id) FROM invoices`)})
}

func TestLoops_LoseAndDoubleNothingThroughDuplicatesPoisonAndKills(t *testing.T) {
	t.Parallel()
	for name := range clients {
		one := job{Loop: name}
		t.Run(one.Loop, func(t *testing.T) {
			t.Parallel()
			b := setup(t, clients[one.Loop].broker, invoices)
			b.alsoMake("_invoices")
			b.sendTwice(-1)
			require.True(t, child.Killed(b.live(job{Loop: one.Loop, DiesBefore: true}).Wait()))
			require.True(t, child.Killed(b.live(job{Loop: one.Loop, DiesAfter: true}).Wait()))
			b.live(one)
			b.drained()
			b.until("the poison is a dead letter", func() bool {
				return b.number(`SELECT count(*) FROM oncebox.dead_letter`) > 0 && b.number(`SELECT count(*) FROM oncebox.inbox_deferred`) == 0
			})
			b.hasInvoices(orders - 1)

			b.exec(`ALTER TABLE invoices DROP CONSTRAINT positive`)
			b.redrive()
			b.until("the redriven order is billed", func() bool { return b.number(`SELECT count(*) FROM invoices`) >= orders })
			b.published()
			b.hasInvoices(orders)
			events, err := b.broker.Read(t.Context(), b.topic+"_invoices")
			require.NoError(t, err)
			slices.SortFunc(events, bytes.Compare) // its relay was killed too, and publishes at least once
			events = slices.CompactFunc(events, bytes.Equal)
			require.Len(t, events, orders)
		})
	}
}

// A service publishes in transactions, and kafka-go takes their markers for records.
func TestLoops_MakeNoLetterOfTheMarkerOfATransaction(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"kafka-go", "sarama", "franz-go", "confluent-kafka-go"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, brokers.Kafka, invoices)
			producer, err := kgo.NewClient(kgo.SeedBrokers(brokers.Environment().Kafka), kgo.TransactionalID(b.topic), kgo.DefaultProduceTopic(b.topic))
			require.NoError(t, err)
			defer producer.Close()
			for _, id := range []string{"o1", "o2"} { // with one key, so that the first marker lies between them
				require.NoError(t, producer.BeginTransaction())
				require.NoError(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord("ann", `{"id": "`+id+`", "cents": 100}`)).FirstErr())
				require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
			}
			b.live(job{Loop: name})
			b.until("both are billed", func() bool { return b.number(`SELECT count(*) FROM invoices`) == 2 })
			require.Zero(t, b.number(`SELECT count(*) FROM oncebox.dead_letter`))
		})
	}
}

func (b *bed) store() *postgres.SQLStore {
	st, err := postgres.NewSQL(b.db, postgres.Config{})
	require.NoError(b.t, err)
	return st
}

// redrive sends the first letter again.
func (b *bed) redrive() {
	ctx, st := b.t.Context(), b.store()
	letters, err := st.Letters(ctx, "billing", 10)
	require.NoError(b.t, err)
	require.Contains(b.t, string(letters[0].Payload), poison)
	_, err = st.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "ann", Why: "mended"}})
	require.NoError(b.t, err)
}

func TestLoops_AMessageThatKeepsKillingItsProcessBecomesALetter(t *testing.T) {
	t.Parallel()
	for _, one := range []job{{Loop: "amqp091"}, {Loop: "nats.go"}} { // NATS redelivers after the others
		t.Run(one.Loop, func(t *testing.T) {
			t.Parallel()
			b := setup(t, clients[one.Loop].broker, invoices)
			b.alsoMake("_invoices")
			b.sendTwice(100)
			one.DiesOf = poison
			process := b.live(one)
			b.until("all are acked, and the message is a dead letter", func() bool {
				if process.Ended() {
					require.True(t, child.Killed(process.Wait()))
					process = b.live(one)
				}
				done, total, err := b.broker.Progress(t.Context(), b.topic)
				return err == nil && done == total && b.number(`SELECT count(*) FROM oncebox.dead_letter`) > 0
			})
			b.hasInvoices(orders - 1)
		})
	}
}

// feedOf is a loop's feed that gives each delivery to a function.
type feedOf func(consumer.Delivery) error

func (deliver feedOf) Deliver(_ context.Context, _ string, delivery consumer.Delivery) error {
	return deliver(delivery)
}

func TestLoops_SkipNoRecordThatHasTheSizeOfAMarker(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.Kafka, invoices)
	shortAvro := []byte{0, 0, 0, 0, 7, 2}
	require.NoError(t, b.broker.Publish(t.Context(), b.topic, brokers.Message{Key: "1000", Payload: shortAvro}))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var delivered []byte
	require.NoError(t, loops.Again(ctx, func(ctx context.Context) error { // as on the page: a new group's coordinator may still be loading
		return clients["kafka-go"].read(ctx, b.at, b.topic, feedOf(func(delivery consumer.Delivery) error {
			delivered = delivery.Payload
			cancel()
			return io.EOF
		}))
	}))
	require.Equal(t, shortAvro, delivered)
}

func TestLoops_OnRabbitMQOneProcessReadsAndGetsHeadersAsText(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.RabbitMQ, invoices)
	conn, err := amqp.Dial(b.at.RabbitMQ)
	require.NoError(t, err)
	defer conn.Close()
	channel, err := conn.Channel()
	require.NoError(t, err)
	require.NoError(t, channel.Publish("", b.topic, false, false, amqp.Publishing{Headers: amqp.Table{"eventId": []byte("ev-1")}}))
	require.ErrorIs(t, loops.AMQP(t.Context(), b.at.RabbitMQ, b.topic, feedOf(func(delivery consumer.Delivery) error {
		require.Equal(t, "ev-1", delivery.Metadata["eventId"])
		require.ErrorContains(t, loops.AMQP(t.Context(), b.at.RabbitMQ, b.topic, nil), "RESOURCE_LOCKED")
		return io.EOF
	})), io.EOF)
}
