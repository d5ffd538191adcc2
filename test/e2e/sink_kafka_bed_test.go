//go:build !nokafka

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func kafkaBrokers(t *testing.T) []string {
	t.Helper()
	brokers := os.Getenv("ONCEBOX_KAFKA_BROKERS")
	require.NotEmpty(t, brokers, "ONCEBOX_KAFKA_BROKERS must name a Kafka; run `make test/all`")
	return strings.Split(brokers, ",")
}

// kafkaTopic is a topic of the test's own that an outbox of its own publishes to.
type kafkaTopic struct {
	t       *testing.T
	brokers []string
	admin   *kadm.Client
	topic   string
	origin  string
}

func makeKafkaTopic(t *testing.T, partitions int32, settings map[string]*string) *kafkaTopic {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(kafkaBrokers(t)...), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	made := &kafkaTopic{
		t: t, brokers: kafkaBrokers(t), admin: kadm.NewClient(client), topic: "sink-" + uuid.NewString(), origin: uuid.NewString(),
	}
	_, err = made.admin.CreateTopic(t.Context(), partitions, 1, settings, made.topic)
	require.NoError(t, err)
	t.Cleanup(func() {
		_, _ = made.admin.DeleteTopics(context.WithoutCancel(t.Context()), made.topic, made.topic+"-numbers")
	})
	require.Eventually(t, func() bool {
		ends, err := made.admin.ListEndOffsets(t.Context(), made.topic)
		return err == nil && ends.Error() == nil
	}, patience, 10*time.Millisecond, "the topic is not known")
	return made
}

func (k *kafkaTopic) config() sink.Config {
	// Numbers of its own: a test that cuts a producer off leaves a transaction open.
	return sink.Config{Brokers: k.brokers, PublishTimeout: time.Minute, Numbers: k.topic + "-numbers"}
}

// owner is a process's sink that has taken bucket 3 over under an epoch.
type owner struct {
	*sink.Transactional
	of    *kafkaTopic
	epoch int64
}

func (k *kafkaTopic) owner(epoch int64, change func(*sink.Config)) *owner {
	k.t.Helper()
	config := k.config()
	if change != nil { // its time may be too short to make the topic of numbers
		patient, err := sink.NewTransactional(k.t.Context(), config)
		require.NoError(k.t, err)
		patient.Close()
		change(&config)
	}
	opened, err := sink.NewTransactional(k.t.Context(), config)
	require.NoError(k.t, err)
	k.t.Cleanup(opened.Close)
	made := &owner{opened, k, epoch}
	require.Eventually(k.t, func() bool { // as the relay does
		err = opened.Resume(k.t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: epoch})
		return !errors.Is(err, outbox.ErrOutage)
	}, patience, 50*time.Millisecond)
	require.NoError(k.t, err)
	return made
}

func (o *owner) publish(round int64, messages ...store.Outgoing) []error {
	return o.Publish(o.of.t.Context(), outbox.Page{
		Origin: o.of.origin, Bucket: 3, Epoch: o.epoch, Round: round, Messages: messages, Inherited: true,
	})
}

// numbered are messages from..through of one key; their payloads are their numbers.
func (k *kafkaTopic) numbered(from, through int64) (messages []store.Outgoing) {
	for number := from; number <= through; number++ {
		one := outgoing(k.topic, "account-7", fmt.Sprint(number))
		one.ID, one.Number = fmt.Sprint("id-", number), number
		messages = append(messages, one)
	}
	return messages
}

// committed reads what readers of committed messages see, partition by partition.
func (k *kafkaTopic) committed() (payloads []string) {
	k.t.Helper()
	for _, one := range k.records() {
		payloads = append(payloads, string(one.Value))
	}
	return payloads
}

func (k *kafkaTopic) records() []*kgo.Record {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), patience)
	defer cancel()
	records, err := brokers.KafkaRecords(ctx, k.admin, k.brokers, k.topic)
	require.NoError(k.t, err)
	slices.SortStableFunc(records, func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })
	return records
}

// numbersOf are the numbers from..through as payloads.
func numbersOf(from, through int64) (numbers []string) {
	for number := from; number <= through; number++ {
		numbers = append(numbers, fmt.Sprint(number))
	}
	return numbers
}
