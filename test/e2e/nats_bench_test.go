package e2e_test

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// natsWorkers is how many messages, or batches, are in work at once.
const natsWorkers = 8

// BenchmarkNATS_Consume is how fast b.N messages that wait in a stream are handled: by a handler that does nothing,
// and by one that writes a row.
func BenchmarkNATS_Consume(b *testing.B) {
	for _, subscriber := range []struct {
		name string
		open func(b *testing.B, stream string) message.Subscriber
	}{
		{"watermill-nats", watermillReads},
		{"ours", oursReads(1)},
	} {
		b.Run(subscriber.name+"/plain/nothing", func(b *testing.B) {
			consumeNATS(b, subscriber.open, nil, func(*message.Message) error { return nil })
		})
		b.Run(subscriber.name+"/plain/a row", func(b *testing.B) {
			db, insert := rows(b)
			consumeNATS(b, subscriber.open, nil, func(msg *message.Message) error {
				return pgx.BeginFunc(msg.Context(), db.Pool, func(tx pgx.Tx) error { return insert(msg, tx) })
			})
		})
	}
	for _, batch := range []int{1, 100} {
		name := fmt.Sprintf("ours/oncebox/batch=%d/", batch)
		config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Logger: log}
		b.Run(name+"nothing", func(b *testing.B) {
			box, err := consumer.New(memory.New(), config)
			require.NoError(b, err)
			consumeNATS(b, oursReads(batch), box, func(*message.Message) error { return nil })
		})
		b.Run(name+"a row", func(b *testing.B) {
			db, insert := rows(b)
			st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
			require.NoError(b, err)
			box, err := consumer.New(st, config)
			require.NoError(b, err)
			consumeNATS(b, oursReads(batch), box, func(msg *message.Message) error {
				tx, err := postgres.TxFrom(msg.Context())
				if err != nil {
					return err
				}
				return insert(msg, tx)
			})
		})
	}
}

func watermillReads(b *testing.B, stream string) message.Subscriber {
	subscriber, err := wmnats.NewSubscriber(wmnats.SubscriberConfig{
		URL: os.Getenv("ONCEBOX_NATS_URL"), QueueGroupPrefix: "billing", SubscribersCount: natsWorkers, AckWaitTimeout: time.Minute,
		JetStream: wmnats.JetStreamConfig{DurablePrefix: "billing", SubscribeOptions: []natsgo.SubOpt{natsgo.BindStream(stream), natsgo.ManualAck()}},
	}, watermill.NopLogger{})
	require.NoError(b, err)
	return subscriber
}

func oursReads(batch int) func(b *testing.B, stream string) message.Subscriber {
	return func(b *testing.B, stream string) message.Subscriber {
		subscriber, err := nats.NewSubscriber(nats.Config{
			URL: os.Getenv("ONCEBOX_NATS_URL"), Stream: stream, Durable: "billing", Concurrency: natsWorkers, Batch: batch, Logger: watermill.NopLogger{},
		})
		require.NoError(b, err)
		return subscriber
	}
}

// rows returns how a handler writes its row.
func rows(b *testing.B) (*pgtest.DB, func(msg *message.Message, tx pgx.Tx) error) {
	db := pgtest.Migrated(b)
	table := pgx.Identifier{db.Schema, "invoice"}.Sanitize()
	_, err := db.Pool.Exec(b.Context(), `CREATE TABLE `+table+` (order_id text PRIMARY KEY, body text NOT NULL)`)
	require.NoError(b, err)
	return db, func(msg *message.Message, tx pgx.Tx) error {
		_, err := tx.Exec(msg.Context(), `INSERT INTO `+table+` VALUES ($1, $2)`, msg.Metadata.Get("order_id"), string(msg.Payload))
		return err
	}
}

// spentNATS is the processor time of this process, which has none of the servers.
func spentNATS(b *testing.B) time.Duration {
	var spent syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &spent))
	return time.Duration(spent.Utime.Nano() + spent.Stime.Nano())
}

func consumeNATS(b *testing.B, open func(b *testing.B, stream string) message.Subscriber, box *consumer.Consumer, handle message.NoPublishHandlerFunc) {
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"))
	require.NoError(b, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(b, err)
	topic := fmt.Sprint("bench_", watermill.NewShortUUID())
	_, err = js.CreateStream(b.Context(), jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
	require.NoError(b, err)
	defer func() { require.NoError(b, js.DeleteStream(b.Context(), topic)) }()
	for i := range b.N {
		msg := natsgo.NewMsg(topic)
		msg.Header.Set("order_id", fmt.Sprint("order-", i))
		msg.Header.Set(wmnats.WatermillUUIDHdr, fmt.Sprint("order-", i))
		msg.Data = []byte(fmt.Sprintf("%0300d", i))
		_, err := js.PublishMsgAsync(msg)
		require.NoError(b, err)
	}
	<-js.PublishAsyncComplete()

	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(b, err)
	var handled atomic.Int64
	all := make(chan struct{})
	subscriber := open(b, topic)
	handler := router.AddConsumerHandler("billing", topic, subscriber, func(msg *message.Message) error {
		err := handle(msg)
		if err == nil && handled.Add(1) == int64(b.N) {
			close(all)
		}
		return err
	})
	if box != nil {
		handler.AddMiddleware(box.Middleware)
	}
	b.ReportAllocs()
	b.ResetTimer()
	began := spentNATS(b)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(b.Context()) }()
	<-all
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
	b.ReportMetric(float64((spentNATS(b)-began).Microseconds())/float64(b.N), "client-µs/op")
	require.NoError(b, router.Close())
	require.NoError(b, <-ended)
	require.NoError(b, subscriber.Close())
}
