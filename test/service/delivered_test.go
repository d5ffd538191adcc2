//go:build !nokafka && !norabbitmq

package service_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	rabbitmq "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	amqpbroker "github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
)

func TestDeliveryLimit_DropsNothingInACrashLoop(t *testing.T) {
	const limit, orders = 6, 10
	b, queue, topic := setup(t), own("billing"), own("orders")
	conn, err := rabbitmq.Dial(server(t, "ONCEBOX_AMQP_URL"))
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	channel, err := conn.Channel()
	require.NoError(t, err)
	_, err = channel.QueueDeclare(queue, true, false, false, false, rabbitmq.Table{"x-queue-type": "quorum", "x-delivery-limit": limit, rabbitmq.SingleActiveConsumerArg: true})
	require.NoError(t, err)
	for i := range orders {
		require.NoError(t, channel.PublishWithContext(t.Context(), "", queue, true, false, rabbitmq.Publishing{Body: fmt.Appendf(nil, `{"order_id": "o%d", "cents": 1}`, i)}))
	}

	var isUp atomic.Bool
	var tries atomic.Int64
	launch := func() *shop[pgx.Tx] {
		s := open(b, b.database(), b.config(amqpbroker.Broker{URL: server(t, "ONCEBOX_AMQP_URL"), Create: true}))
		oncebox.Handle(s.Service, queue, topic, func(ctx context.Context, tx pgx.Tx, order OrderPlaced) error {
			if tries.Add(1); !isUp.Load() {
				return dedup.NotNow(errors.New("the tax service is down"))
			}
			return notePlaced(ctx, tx, order)
		})
		s.start()
		return s
	}
	deferred := func() int { return len(b.column(`SELECT 'x' FROM ` + b.db.Schema + `.inbox_deferred`)) }
	for start := range limit + 2 {
		before, s := tries.Load(), launch()
		b.until("it has tried or kept them", func() bool { return start < limit-1 && tries.Load() > before || deferred() == orders })
		require.NoError(t, s.stop())
	}
	isUp.Store(true)
	launch()
	b.until("all are booked", func() bool { return len(b.book()) == orders })
}

func TestNATS_ADeleteMarkerReachesNoHandler(t *testing.T) {
	b, name, topic := setup(t), own("billing"), own("orders")
	conn, err := natsgo.Connect(server(t, "ONCEBOX_NATS_URL"))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: topic, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Hour, MaxAge: time.Second})
	require.NoError(t, err)
	_, err = js.Publish(t.Context(), topic, []byte(`{"order_id": "expires", "cents": 1}`))
	require.NoError(t, err)
	b.until("the server has left a marker", func() bool { about, err := stream.Info(t.Context()); return err == nil && about.State.LastSeq == 2 })
	config := stream.CachedInfo().Config
	config.MaxAge = time.Hour
	_, err = js.UpdateStream(t.Context(), config)
	require.NoError(t, err)

	s := open(b, b.database(), b.config(brokers["NATS"](t)))
	oncebox.Handle(s.Service, name, topic, notePlaced)
	s.start()
	send(s, topic, OrderPlaced{"o1", 1})
	s.await(name+" claimed", 1)
	b.until("both are acked", func() bool {
		durable, err := stream.Consumer(t.Context(), name)
		return err == nil && durable.CachedInfo().AckFloor.Stream == 3
	})
	require.Empty(t, s.letters(name))
}

func TestKafka_OnlyANilPayloadIsATombstone(t *testing.T) {
	b, topic := setup(t), own("customers")
	b.makeTopic(topic, nil)
	s := open(b, b.database(), b.config(brokers["Kafka"](t)))
	s.start()
	inheriting := message.NewMessage("", []byte("kept"))
	maps.Copy(inheriting.Metadata, map[string]string{"kafka_tombstone": "true", "kafka_offset": "7"})
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) (err error) {
		for _, value := range []any{[]byte(nil), []byte{}, inheriting} {
			err = errors.Join(err, s.PublishTx(t.Context(), tx, topic, value, func(event *outbox.Message) { event.Key = "c7" }))
		}
		return err
	}))
	reader, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(server(t, "ONCEBOX_KAFKA_BROKERS"), ",")...), kgo.ConsumeTopics(topic))
	require.NoError(t, err)
	defer reader.Close()
	var values [][]byte
	for len(values) < 3 && t.Context().Err() == nil {
		for _, record := range reader.PollFetches(t.Context()).Records() {
			values = append(values, record.Value)
			require.NotContains(t, fmt.Sprint(record.Headers), "kafka_")
		}
	}
	require.Equal(t, [][]byte{nil, {}, []byte("kept")}, values)
}

func TestRedrive_OfAMessageWithoutAnIDKeepsItsKey(t *testing.T) {
	b := setup(t)
	keyedBy := func(key consumer.Keyer) wiring {
		return configured(func(c *oncebox.Settings) { c.Key, c.NoDefer, c.MaxAttempts = consumer.KeyFunc(key.Key), true, 1 })
	}
	const order = `INSERT INTO public.watermill_orders (uuid, payload) VALUES ('', '{"order_id": "o1", "cents": 1}')`
	s := b.deploy(billsOrders, keyedBy(consumer.MessageUUID()))
	b.exec(order)
	s.await("billing dead", 1)

	s = s.then(billsOrders, keyedBy(consumer.FirstOf(consumer.MessageUUID(), consumer.JSONFields("order_id"))))
	s.redriveWith("has no key")
	s.await("billing claimed", 1)
	b.exec(order)
	s.await("billing duplicate", 1)
	require.Len(t, b.book(), 1)
}
