//go:build !nokafka

package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

func TestKafka_RecordsOfAnyProducerComeWithTheirIdentity(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	header := func(pairs ...string) (headers []kgo.RecordHeader) {
		for i := 0; i < len(pairs); i += 2 {
			headers = append(headers, kgo.RecordHeader{Key: pairs[i], Value: []byte(pairs[i+1])})
		}
		return headers
	}
	g.produce(
		&kgo.Record{},
		&kgo.Record{Key: []byte("account-7"), Headers: header("colour", "red", "colour", "blue")},
		&kgo.Record{Key: []byte{0xff, 0}, Value: []byte{}, Headers: header("trace", "\xff", "\xfe\x00", "x", "", "")},
		&kgo.Record{Headers: header("kafka_topic", "forged", "kafka_offset", "99", "kafka_dlt-original-topic", "orders")},
	)
	sent := message.NewMessage("uuid-5", []byte("text"))
	sent.Metadata.Set("tenant", "acme")
	require.NoError(t, openKafkaPublisher(t, g).Publish(g.topic, sent))

	messages := g.subscribe(g.member(nil))
	place := func(offset int) string { return fmt.Sprintf("%s/0/%d", g.topic, offset) }
	for i, want := range []struct {
		uuid     string
		metadata map[string]string
	}{
		{place(0), map[string]string{"kafka_tombstone": "true"}},
		{place(1), map[string]string{"kafka_tombstone": "true", "kafka_key": "account-7", "colour": `["red","blue"]`}},
		{place(2), map[string]string{"kafka_key_base64": "/wA=", "trace_base64": "/w=="}},
		{place(3), map[string]string{"kafka_tombstone": "true", "kafka_dlt-original-topic": "orders"}},
		{"uuid-5", map[string]string{"tenant": "acme"}},
	} {
		msg := next(t, messages)
		uuid, _, _ := strings.Cut(msg.UUID, "@")
		require.Equal(t, want.uuid, uuid)
		_, err := kafka.Timestamp(msg)
		require.NoError(t, err)
		delete(msg.Metadata, kafka.MetadataTimestamp)
		want.metadata["kafka_topic"], want.metadata["kafka_partition"] = g.topic, "0"
		want.metadata["kafka_offset"], want.metadata["kafka_attempt"] = fmt.Sprint(i), "1"
		require.Equal(t, want.metadata, map[string]string(msg.Metadata))
		msg.Ack()
	}
}

func TestKafka_CoordinatesFindRedeliveriesButNotTheProducersRepeats(t *testing.T) {
	t.Parallel()
	bed := setup(t)
	g := makeKafkaGroup(t, 1)
	one := kgo.Record{Headers: []kgo.RecordHeader{{Key: "order_id", Value: []byte("17")}}}
	again := one
	g.produce(&one, &again)
	handle := bed.consumer(bed.db.Pool, func(config *consumer.Config) { config.Key = kafka.Coordinates() }).Middleware(bed.write)
	for _, group := range []string{"first", "first again, without its offsets"} {
		g.name = group + g.topic
		messages := g.subscribe(g.member(nil))
		for range 2 {
			msg := next(t, messages)
			_, err := handle(msg)
			require.NoError(t, err)
			msg.Ack()
		}
	}
	require.Equal(t, map[string]int{"17": 2}, bed.db.Counts(t, `SELECT order_id, count(*)::int FROM %s GROUP BY 1`, "effect"))
}

// transaction produces a record in a transaction of its own, and ends it.
func (g *kafkaGroup) transaction(value string, end kgo.TransactionEndTry) {
	g.t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.UnknownTopicRetries(-1), kgo.TransactionalID(uuid.NewString()))
	require.NoError(g.t, err)
	defer producer.Close()
	require.NoError(g.t, producer.BeginTransaction())
	require.NoError(g.t, producer.ProduceSync(g.t.Context(), &kgo.Record{Topic: g.topic, Value: []byte(value)}).FirstErr())
	require.NoError(g.t, producer.EndTransaction(g.t.Context(), end))
}

func TestKafka_OnlyCommittedRecordsOfTransactionsAreDelivered(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	messages := g.subscribe(g.member(nil))
	for number := 1; number <= 3; number++ {
		g.transaction("aborted", kgo.TryAbort)
		g.transaction(fmt.Sprint(number), kgo.TryCommit)
		msg := next(t, messages) // behind markers, and behind what was aborted
		require.Equal(t, fmt.Sprint(number), string(msg.Payload))
		msg.Ack()
	}
	g.reaches(0, 12) // 6 records with a marker behind each
}

func TestKafka_CompactedRecordsLeaveGapsThatNobodyWaitsFor(t *testing.T) {
	t.Parallel()
	g := groupOf(t, makeKafkaTopic(t, 1, map[string]*string{
		"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0.001"),
		"segment.ms": new("1"), "delete.retention.ms": new("0"),
	}))
	records := count(0, 1, 20)
	for _, one := range records {
		one.Key = []byte("account-7")
		g.produce(one)
	}
	g.eventually(func() string {
		if left := len(g.records()); left > 10 {
			return fmt.Sprintf("%d of 20 records are left", left)
		}
		return ""
	})
	messages := g.subscribe(g.member(nil))
	for last := ""; last != "20"; {
		msg := next(t, messages)
		last = string(msg.Payload)
		msg.Ack()
	}
	g.reaches(0, 20)
}

func TestKafka_ADeletionInACompactedTopicIsApplied(t *testing.T) {
	t.Parallel()
	g := groupOf(t, makeKafkaTopic(t, 1, map[string]*string{"cleanup.policy": new("compact")}))
	g.produce(
		&kgo.Record{Key: []byte("anna"), Value: []byte(`{"change_id": 1, "city": "Ulm"}`)},
		&kgo.Record{Key: []byte("ben"), Value: []byte(`{"change_id": 2, "city": "Bonn"}`)},
		&kgo.Record{Key: []byte("carl"), Value: []byte(`{"change_id": 3, "city": "Kiel"}`)},
		&kgo.Record{Key: []byte("anna")},
		&kgo.Record{Key: []byte("ben")},
	)
	same, err := consumer.JSONFingerprint(dedup.Schema{Action: "change customer", Fields: []dedup.Field{{Name: "city"}}})
	require.NoError(t, err)
	customers, err := consumer.New(memory.New(), consumer.Config{
		Name:        "customers",
		Key:         consumer.FirstOf(consumer.JSONFields("change_id"), kafka.Coordinates()),
		Fingerprint: same,
	})
	require.NoError(t, err)
	known := make(map[string]string)
	handle := customers.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		name := msg.Metadata.Get(kafka.MetadataKey)
		if msg.Metadata.Get(kafka.MetadataTombstone) == "true" {
			delete(known, name)
			return nil, nil
		}
		known[name] = string(msg.Payload)
		return nil, nil
	})
	answer(t, g.subscribe(g.member(nil)), handle, 5)
	require.Equal(t, map[string]string{"carl": `{"change_id": 3, "city": "Kiel"}`}, known)
}
