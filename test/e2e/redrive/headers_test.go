package redrive_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// letterFrom is the letter of a message as its consumer got it.
func letterFrom(topic string, msg *message.Message) store.StoredLetter {
	return store.StoredLetter{DeadLetter: store.DeadLetter{Topic: topic, MessageID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload}}
}

// resent is the message of a letter, which the outbox must take, without the headers that say whom it is for and
// where it was.
func resent(t *testing.T, letter store.StoredLetter, age time.Duration) store.Message {
	t.Helper()
	sent, err := store.RedriveOrder{}.Message(letter, age)
	require.NoError(t, err)
	require.NoError(t, sent.Validate(store.DefaultMaxMessageBytes))
	delete(sent.Headers, headers.Redrive)
	delete(sent.Headers, headers.OnWire)
	return sent
}

func TestRedrive_WhatKafkaSaidOfADeliveryIsLeftOut(t *testing.T) {
	t.Parallel()
	record := &kgo.Record{Topic: "orders", Partition: 3, Offset: 7, Key: []byte("customer-1"), Headers: []kgo.RecordHeader{{Key: "order", Value: []byte("1")}}}
	letter := letterFrom("orders", kafka.Unmarshal(record))
	letter.Metadata[kafka.MetadataAttempt] = "4"
	require.Equal(t, store.Message{
		ID: letter.MessageID, Topic: "orders", Key: "customer-1", Headers: map[string]string{"order": "1", "kafka_tombstone": "true"},
	}, resent(t, letter, 0))

	for name, key := range map[string]string{"not text": "\xff\x00", "control characters": "a\nb", "too long": strings.Repeat("x", 256)} {
		record.Key = []byte(key)
		sent := resent(t, letterFrom("orders", kafka.Unmarshal(record)), 0)
		require.Equal(t, headers.Digest(key), sent.Key, name)
		require.Equal(t, key, string(headers.Decode[headers.Exact](sent.Headers[headers.Restore]).Key), name)
	}
}

func TestRedrive_WhatNATSSaidOfADeliveryIsLeftOut(t *testing.T) {
	t.Parallel()
	msg := message.NewMessage("m-1", []byte("{}"))
	msg.Metadata = message.Metadata{
		nats.MetadataStream: "ORDERS", nats.MetadataSequence: "7", nats.MetadataDelivered: "2", nats.MetadataTimestamp: "2026-01-02T15:04:05Z",
		nats.MetadataSubject: "orders.eu", nats.MetadataMsgID: "m-1", "Oncebox-Outbox": "x/1", "Oncebox-Ordering-Key": "customer-1", "order": "1",
	}
	sent := resent(t, letterFrom("orders.*", msg), time.Minute)
	require.Equal(t, store.Message{
		ID: "m-1", Topic: "orders.eu", Key: "customer-1", Headers: map[string]string{"order": "1"}, Payload: []byte("{}"), Delay: store.Resending - time.Minute,
	}, sent)
	require.Zero(t, resent(t, letterFrom("ORDERS", msg), time.Hour).Delay)
}

func TestRedrive_WhatAMQPSaidOfADeliveryIsLeftOut(t *testing.T) {
	t.Parallel()
	msg, err := amqp.Unmarshal(amqp091.Delivery{
		Acknowledger: &amqp091.Channel{}, Exchange: "shop\n", RoutingKey: "orders", Redelivered: true, MessageId: "m-1",
		Type: "order", ContentType: "text/\nplain", Timestamp: time.Now(),
		Headers: amqp091.Table{"order": "1", "oncebox_ordering_key": "customer-1", "x-first-death-queue": "q", "x-death": []any{amqp091.Table{"count": int64(1)}}},
	})
	require.NoError(t, err)
	sent := resent(t, letterFrom("orders-queue", msg), 0)
	headers.Decode[headers.Exact](sent.Headers[headers.Restore]).Apply(sent.Headers)
	delete(sent.Headers, headers.Restore)
	require.Equal(t, store.Message{
		ID: "m-1", Topic: "orders-queue", Key: "customer-1",
		Headers: map[string]string{"order": "1", amqp.MetadataType: "order", amqp.MetadataContentType: "text/\nplain"},
	}, sent)
}
