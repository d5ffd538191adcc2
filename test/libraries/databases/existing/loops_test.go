package existing_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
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

type loop struct {
	broker string
	run    func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error
}

func groupOf(topic string) string { return brokers.Group + "-" + topic }

var allLoops = map[string]loop{
	"kafka-go": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		return loops.KafkaGo(ctx, kafka.NewReader(kafka.ReaderConfig{
			Brokers: []string{at.Kafka}, GroupID: groupOf(topic), Topic: topic, SessionTimeout: back, HeartbeatInterval: back / 8, MaxWait: back / 8, JoinGroupBackoff: back / 8,
		}), billing, bill)
	}},
	"sarama": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		config := sarama.NewConfig()
		config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = sarama.OffsetOldest, back, back/8
		group, err := sarama.NewConsumerGroup([]string{at.Kafka}, groupOf(topic), config)
		if err != nil {
			return err
		}
		return loops.Sarama(ctx, group, topic, billing, bill)
	}},
	"franz-go": {brokers.Kafka, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		return loops.FranzGo(ctx, []kgo.Opt{
			kgo.SeedBrokers(at.Kafka), kgo.ConsumerGroup(groupOf(topic)), kgo.ConsumeTopics(topic),
			kgo.SessionTimeout(back), kgo.HeartbeatInterval(back / 8), kgo.AutoCommitInterval(100 * time.Millisecond),
		}, billing, bill)
	}},
	"amqp091": {brokers.RabbitMQ, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		conn, err := amqp.Dial(at.RabbitMQ)
		if err != nil {
			return err
		}
		channel, err := conn.Channel()
		if err != nil {
			return err
		}
		return loops.AMQP(ctx, channel, topic, billing, bill)
	}},
	"nats.go": {brokers.NATS, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		conn, err := nats.Connect(at.NATS)
		if err != nil {
			return err
		}
		js, _ := jetstream.New(conn) // it fails only for its options
		durable, err := js.CreateOrUpdateConsumer(ctx, topic, jetstream.ConsumerConfig{Durable: brokers.Group, AckWait: back})
		if err != nil {
			return err
		}
		return loops.NATS(ctx, durable, billing, bill)
	}},
	"Watermill": {brokers.NATS, func(ctx context.Context, at brokers.Addresses, topic string, billing *consumer.Consumer, bill loops.Bill) error {
		broker, err := brokers.Open(ctx, brokers.NATS, at)
		if err != nil {
			return err
		}
		sub, err := broker.Subscriber(topic, brokers.Reading{Back: back})
		if err != nil {
			return err
		}
		return loops.Watermill(ctx, sub, topic, billing, bill)
	}},
}

const jobVariable = "ONCEBOX_LOOP"

// job is one life of a program. It kills itself in its tenth run, before the COMMIT or after it, or else at each run of one order.
type job struct {
	Loop, DSN, Topic      string
	DiesBefore, DiesAfter bool
	DiesOf                string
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
	st, err := postgres.NewSQL(pool, postgres.Config{})
	if err != nil {
		return err
	}
	db := st.Joined() // give this to your repositories, in place of the pool
	var runs, commits atomic.Int32
	billing, err := consumer.New(st, consumer.Config{
		Name: "billing", Key: consumer.JSONFields("id"), MaxAttempts: 3, NackDelay: 10 * time.Millisecond,
		OnEvent: func(_ context.Context, e consumer.Event) {
			dieIf(j.DiesAfter && e.Kind == consumer.EventClaimed && commits.Add(1) == 10)
		},
	})
	if err != nil {
		return err
	}
	return allLoops[j.Loop].run(ctx, brokers.Environment(), j.Topic, billing, func(ctx context.Context, payload []byte) error {
		var order struct {
			ID    string
			Cents int
		}
		unread := json.Unmarshal(payload, &order)
		_, err := db.ExecContext(ctx, `INSERT INTO invoices VALUES ($1, $2)`, order.ID, order.Cents)
		dieIf(j.DiesBefore && runs.Add(1) == 10 || order.ID == j.DiesOf)
		return errors.Join(unread, err, outbox.Append(ctx, st, outbox.Message{Topic: j.Topic + "_invoices", Key: order.ID, Payload: payload}))
	})
}

const invoices = `CREATE TABLE invoices (order_id text, cents bigint CONSTRAINT positive CHECK (cents > 0))`

func (b *bed) live(told job) *child.Process {
	told.DSN, told.Topic = b.dsn, b.topic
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
	for name, one := range allLoops {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, one.broker, invoices)
			require.NoError(t, b.broker.Make(t.Context(), b.topic+"_invoices"))
			t.Cleanup(func() { _ = b.broker.Remove(context.Background(), b.topic+"_invoices") })
			b.sendTwice(-1)
			require.True(t, child.Killed(b.live(job{Loop: name, DiesBefore: true}).Wait()))
			require.True(t, child.Killed(b.live(job{Loop: name, DiesAfter: true}).Wait()))
			b.live(job{Loop: name})
			b.drained()
			b.hasInvoices(orders - 1)

			b.exec(`ALTER TABLE invoices DROP CONSTRAINT positive`)
			b.redrive()
			b.until("the redriven order is billed, and its event published", func() bool {
				state, err := b.store().State(t.Context())
				return b.number(`SELECT count(*) FROM invoices`) >= orders && err == nil && state.Oldest() == 0
			})
			b.hasInvoices(orders)
			events, err := b.broker.Read(t.Context(), b.topic+"_invoices")
			require.NoError(t, err)
			require.Len(t, events, orders)
		})
	}
}

// A service publishes in transactions, and kafka-go takes their markers for records.
func TestLoops_MakeNoLetterOfTheMarkerOfATransaction(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"kafka-go", "sarama", "franz-go"} {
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

// redrive sends the first letter again, and runs a relay until the test ends.
func (b *bed) redrive() {
	ctx, st := b.t.Context(), b.store()
	letters, err := st.Letters(ctx, "billing", 10)
	require.NoError(b.t, err)
	require.Contains(b.t, string(letters[0].Payload), poison)
	_, err = st.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "ann", Why: "mended"}})
	require.NoError(b.t, err)
	b.exec(`UPDATE oncebox.outbox_delayed SET due_at = now()`) // a letter of oncebox's subscriber for NATS is kept back for minutes
	sink, end, err := b.broker.Sink(ctx)
	require.NoError(b.t, err)
	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
	require.NoError(b.t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = relay.Run(ctx) })
	b.t.Cleanup(func() { running.Wait(); end() })
}

func TestLoops_AMessageThatKeepsKillingItsProcessBecomesALetter(t *testing.T) {
	t.Parallel()
	b := setup(t, brokers.RabbitMQ, invoices)
	b.sendTwice(100)
	process := b.live(job{Loop: "amqp091", DiesOf: poison})
	b.until("all are acked", func() bool {
		if process.Ended() {
			require.True(t, child.Killed(process.Wait()))
			process = b.live(job{Loop: "amqp091", DiesOf: poison})
		}
		done, total, err := b.broker.Progress(t.Context(), b.topic)
		return err == nil && done == total
	})
	b.hasInvoices(orders - 1)
	require.Positive(t, b.number(`SELECT count(*) FROM oncebox.dead_letter`))
}
