package kafka_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
)

func TestSink_WarnsOnceOfMessagesWithoutAKeyOnSeveralPartitions(t *testing.T) {
	t.Parallel()
	c := open(t)
	keyed, keyless := c.make("keyed", nil), c.make("keyless", nil)
	var logged strings.Builder
	config := c.config()
	config.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	to, err := kafka.New(config)
	require.NoError(t, err)
	t.Cleanup(to.Close)
	for bucket := range 2 {
		page := (&pages{origin: c.prefix}).of(keyed, keyless, keyless)
		page.Bucket, page.Messages[1].Key, page.Messages[2].Key = bucket, "", ""
		require.Equal(t, make([]error, 3), to.Publish(t.Context(), page))
	}
	require.Equal(t, 1, strings.Count(logged.String(), "without an ordering key"))
	require.Contains(t, logged.String(), keyless)
}

func TestSink_WhatTheClientRefusesIsNoOutageOfTheBroker(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic, config := c.make("orders", nil), c.config()
	config.Topic = func(topic string) string { return strings.TrimPrefix(topic, "unmapped") }
	config.Partitioner = kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
		return func(_ *kgo.Record, partitions int) int { return partitions }
	})
	to, err := kafka.New(config)
	require.NoError(t, err)
	t.Cleanup(to.Close)
	results := to.Publish(t.Context(), (&pages{origin: c.prefix}).of("unmapped", topic))
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[0]))
	require.ErrorIs(t, results[1], outbox.ErrTopicOutage)
	require.NotErrorIs(t, results[1], outbox.ErrOutage)
}
