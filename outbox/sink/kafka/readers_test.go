package kafka_test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

func noise(size int) []byte {
	made := make([]byte, size)
	_, _ = rand.Read(made)
	return made
}

func TestSinks_LeaveTheSizeOfARecordToTheBroker(t *testing.T) {
	t.Parallel()
	c := open(t)
	for name, to := range c.sinks() {
		topic, of := c.make(strings.ReplaceAll(name, " ", "-"), nil), &pages{origin: c.prefix}
		page := of.of(slices.Repeat([]string{topic}, 12)...)
		for i := range page.Messages {
			page.Messages[i].Payload = noise(300_000)
		}
		page.Messages[5].Payload = bytes.Repeat([]byte(`{"sku":"a-17","count":1},`), 120_000)
		require.Equal(t, make([]error, 12), to.Publish(t.Context(), page), name)
		require.LessOrEqual(t, c.stored(topic), int64(12+3), "%s: nothing was aborted; a partition has one marker, and the large record another", name)

		page = of.of(topic, topic, topic)
		page.Messages[1].Payload = noise(2_000_000)
		results := to.Publish(t.Context(), page)
		require.NoError(t, results[0], name)
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]), name)
		require.ErrorContains(t, results[1], "max.message.bytes", name)
		require.NoError(t, results[2], name)
	}
}

func TestTransactional_MakesNoCopiesForARefusalThatItCanForesee(t *testing.T) {
	t.Parallel()
	c := open(t)
	to, of := c.sinks()["exactly once"], &pages{origin: c.prefix}
	for name, spoil := range map[string]func(*store.Outgoing){
		"too large": func(one *store.Outgoing) { one.Payload = noise(2_000_000) },
		"too large for a little": func(one *store.Outgoing) {
			one.Topic, one.Payload = c.make("little", map[string]*string{"max.message.bytes": new("3000")}), noise(4000)
		},
		"no key": func(one *store.Outgoing) {
			one.Topic, one.Key = c.make("compacted", map[string]*string{"cleanup.policy": new("compact")}), ""
		},
		"no topic": func(one *store.Outgoing) { one.Topic = c.prefix + "missing" },
		"no name":  func(one *store.Outgoing) { one.Topic = "not a name" },
	} {
		topic := c.make(strings.ReplaceAll(name, " ", "-"), nil)
		page := of.of(slices.Repeat([]string{topic}, 7)...)
		spoil(&page.Messages[2])
		page.Messages[6].Key = cmp.Or(page.Messages[2].Key, "other")
		results := to.Publish(t.Context(), page)
		require.Error(t, results[2], name)
		require.NoError(t, errors.Join(results[0], results[1], results[3], results[4], results[5]), name)
		published := 6
		if page.Messages[2].Key != "" {
			published--
			require.ErrorIs(t, results[6], outbox.ErrNotTried, "%s: it is behind the refused one", name)
		}

		client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.ConsumeTopics(topic), kgo.KeepControlRecords())
		require.NoError(t, err)
		var seen int64
		for end := c.stored(topic); seen < end && t.Context().Err() == nil; {
			client.PollFetches(t.Context()).EachRecord(func(one *kgo.Record) { // it shows aborted ones too
				if seen++; !one.Attrs.IsControl() {
					published--
				}
			})
		}
		client.Close()
		require.Zero(t, published, name)
	}
}

func TestSink_NamesTheOptionThatRefusesARecord(t *testing.T) {
	t.Parallel()
	c := open(t)
	for _, options := range [][]kgo.Opt{{kgo.ProducerBatchMaxBytes(1000)}, {kgo.BrokerMaxWriteBytes(2 << 20)}} {
		config := c.config()
		config.Options = options
		to, err := kafka.New(config)
		require.NoError(t, err)
		t.Cleanup(to.Close)
		page := (&pages{origin: c.prefix}).of(c.make(rand.Text(), nil))
		page.Messages[0].Payload = make([]byte, 3<<20)
		err = to.Publish(t.Context(), page)[0]
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(err))
		require.ErrorContains(t, err, "ProducerBatchMaxBytes")
		require.NotContains(t, err.Error(), "server")
	}
}

func TestSinks_SayWhereTheyPublish(t *testing.T) {
	t.Parallel()
	for name, to := range open(t).sinks() {
		require.NotEmpty(t, destination.Of(t.Context(), to).Cluster, name)
		require.Equal(t, "topic orders", destination.Behind(to).Route(store.Outgoing{Message: store.Message{Topic: "orders"}}), name)
		require.ErrorContains(t, destination.Refuse(to, store.Message{Topic: "no topic"}), "Topic", name)
	}
}
