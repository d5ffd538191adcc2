//go:build !nokafka

package e2e_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/env/kafkad"
)

// lacksReplicas makes a topic that wants two replicas in sync, on brokers 1 and 2.
func (k *kafkaTopic) lacksReplicas(topic string) {
	k.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(k.brokers...))
	require.NoError(k.t, err)
	defer client.Close()
	made := kmsg.NewCreateTopicsRequestTopic()
	made.Topic, made.NumPartitions, made.ReplicationFactor = topic, -1, -1
	made.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
	made.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics, request.TimeoutMillis = append(request.Topics, made), int32(patience.Milliseconds())
	answer, err := request.RequestWith(k.t.Context(), client)
	require.NoError(k.t, err)
	require.NoError(k.t, kerr.ErrorForCode(answer.Topics[0].ErrorCode))
}

func TestKafkaSinks_ATopicThatLacksReplicasIsNoFaultOfAMessage(t *testing.T) {
	t.Parallel()
	first, group := startKafka(t, kafkad.Config{Dir: t.TempDir()})
	k := group.kafkaTopic
	short := func(c *sink.Config) { c.PublishTimeout = 3 * time.Second }
	config := k.config()
	short(&config)
	plain, err := sink.New(config)
	require.NoError(t, err)
	t.Cleanup(plain.Close)
	transactional := k.owner(1, short) // all that it needs is on the first broker
	second, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir(), Join: first})
	require.NoError(t, err)
	second.Stop()
	k.lacksReplicas("stuck")

	messages := k.numbered(1, 3)
	messages[1].Topic, messages[1].Key = "stuck", "account-8"
	require.ErrorIs(t, plain.Publish(t.Context(), outbox.Page{Messages: messages})[1], outbox.ErrTopicOutage)
	others := outbox.Page{Messages: []store.Outgoing{messages[0], messages[2]}}
	require.Eventually(t, func() bool { return errors.Join(plain.Publish(t.Context(), others)...) == nil }, patience, 50*time.Millisecond)

	// Kafka can't end the transaction that has met the topic. Only that topic's messages wait until it can, and nothing is counted.
	for range 2 {
		results := transactional.publish(1, messages...)
		require.ErrorIs(t, results[1], outbox.ErrTopicOutage)
		require.Equal(t, noErrors(2), []error{results[0], results[2]})
	}
	require.Equal(t, noErrors(1), k.owner(2, short).publish(1, k.numbered(4, 4)...))
	next := k.owner(3, short)
	_, err = k.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("1")}}, "stuck")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return errors.Join(next.publish(1, messages[1])...) == nil }, patience, 50*time.Millisecond)

	// A topic that loses its replicas after the sink has looked spoils one round.
	unwarned, number := k.owner(4, short), int64(5)
	page := func() []store.Outgoing {
		number += 2
		both := k.numbered(number, number+1)
		both[1].Topic, both[1].Key = "stuck", "account-8"
		return both
	}
	require.Equal(t, noErrors(2), unwarned.publish(1, page()...))
	_, err = k.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("2")}}, "stuck")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return errors.Is(unwarned.publish(1, page()...)[1], outbox.ErrTopicOutage) }, patience, 50*time.Millisecond)
	results := unwarned.publish(1, page()...)
	require.NoError(t, results[0])
	require.ErrorIs(t, results[1], outbox.ErrTopicOutage)
}
