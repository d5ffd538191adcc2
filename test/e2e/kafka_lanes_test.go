//go:build !nokafka

package e2e_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/kafka"
)

// keyed are records of a partition with values like "a1", whose first letter is their key.
func keyed(partition int32, values ...string) (records []*kgo.Record) {
	for _, value := range values {
		records = append(records, &kgo.Record{Partition: partition, Key: []byte(value[:1]), Value: []byte(value)})
	}
	return records
}

func withKafkaLanes(c *kafka.Config) { c.Concurrency, c.CommitEvery = 8, 100*time.Millisecond }

// inFlight takes the next messages, which must have these payloads, in any order.
func inFlight(t *testing.T, messages <-chan *message.Message, payloads ...string) map[string]*message.Message {
	t.Helper()
	taken := make(map[string]*message.Message)
	for range payloads {
		msg := next(t, messages)
		require.Contains(t, payloads, string(msg.Payload))
		taken[string(msg.Payload)] = msg
	}
	require.Len(t, taken, len(payloads))
	return taken
}

// ackInTurn acks the next messages, which must have these payloads, and waits until the subscriber knows.
func ackInTurn(t *testing.T, messages <-chan *message.Message, payloads ...string) {
	t.Helper()
	for _, payload := range payloads {
		ackAndWait(inFlight(t, messages, payload)[payload])
	}
}

func ackAndWait(msg *message.Message) {
	msg.Ack()
	<-msg.Context().Done()
}

func TestKafkaLanes_OnlyTheFloorIsCommitted(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(keyed(0, "a1", "b1", "c1", "b2")...)
	member := g.member(func(c *kafka.Config) { withKafkaLanes(c); c.NackDelay = time.Hour })
	first := inFlight(t, g.subscribe(member), "a1", "b1", "c1")
	ackAndWait(first["c1"])
	ackAndWait(first["a1"])
	first["b1"].Nack()
	g.reaches(0, 1)
	require.NoError(t, member.Close())
	require.EqualValues(t, 1, g.offset(0))

	messages := g.subscribe(g.member(withKafkaLanes))
	again := inFlight(t, messages, "b1", "c1")
	ackAndWait(again["c1"])
	ackAndWait(again["b1"])
	g.reaches(0, 3)
	ackInTurn(t, messages, "b2")
	g.reaches(0, 4)
}

func TestKafkaLanes_FloorPassesTheGapsOfTransactions(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.TransactionalID(g.topic), kgo.DefaultProduceTopic(g.topic), kgo.UnknownTopicRetries(-1))
	require.NoError(t, err)
	t.Cleanup(producer.Close)
	records := keyed(0, "a1", "a!", "b1", "a2")
	for _, record := range records {
		require.NoError(t, producer.BeginTransaction())
		require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
		require.NoError(t, producer.EndTransaction(t.Context(), record.Value[1] != '!'))
	}
	require.Greater(t, records[2].Offset, records[0].Offset+2)

	messages := g.subscribe(g.member(withKafkaLanes))
	first := inFlight(t, messages, "a1", "b1")
	ackAndWait(first["a1"])
	ackInTurn(t, messages, "a2")
	g.reaches(0, records[2].Offset)
	first["b1"].Ack()
	g.reaches(0, records[3].Offset+2) // beyond its marker
}

func TestKafkaLanes_OffsetThatIsResetIsReadAgainInOrder(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	values := []string{"a1", "a2", "a3", "a4"}
	g.produce(keyed(0, values...)...)
	for _, from := range []int64{0, 1} {
		var offsets kadm.Offsets
		offsets.AddOffset(g.topic, 0, from, -1)
		require.NoError(t, g.admin.CommitAllOffsets(t.Context(), g.name, offsets))
		member := g.member(withKafkaLanes)
		messages := g.subscribe(member)
		for i, value := range values[from:] {
			ackInTurn(t, messages, value)
			g.reaches(0, from+int64(i)+1)
		}
		require.NoError(t, member.Close())
	}
}

func TestKafkaLanes_NewOwnerOfAPartitionStartsAtItsFloor(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 2)
	g.produce(slices.Concat(keyed(0, "a0", "b0", "c0", "b0 later"), keyed(1, "a1", "b1", "c1", "b1 later"))...)
	old := g.subscribe(g.member(func(c *kafka.Config) { withKafkaLanes(c); c.NackDelay = time.Hour }))
	first := inFlight(t, old, "a0", "b0", "c0", "a1", "b1", "c1")
	for _, partition := range []string{"0", "1"} {
		first["b"+partition].Nack()
		ackAndWait(first["c"+partition])
	}
	heir := g.subscribe(g.member(withKafkaLanes))
	moving := g.leaving(2)
	name := func(key string) string { return fmt.Sprint(key, moving) }
	first[name("a")].Ack() // the partition waits for this handler, and not for the nacked record

	again := inFlight(t, heir, name("b"), name("c"))
	require.EqualValues(t, 1, g.offset(moving))
	ackAndWait(again[name("c")])
	ackAndWait(again[name("b")])
	ackInTurn(t, heir, name("b")+" later")
	g.reaches(moving, 4)
	first[fmt.Sprint("a", 1-moving)].Ack()
	g.reaches(1-moving, 1)
}

func TestKafkaLanes_OrderingKeyWithoutConcurrencyIsRefused(t *testing.T) {
	t.Parallel()
	_, err := kafka.NewSubscriber(kafka.Config{Brokers: kafkaBrokers(t), Group: "billing", OrderingKey: accountOf})
	require.ErrorContains(t, err, "OrderingKey: needs Concurrency")
}
