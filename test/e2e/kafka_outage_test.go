//go:build !nokafka

package e2e_test

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/test/env/kafkad"
)

// startKafka starts a broker of the test's own, with a topic and a group that reads it.
func startKafka(t *testing.T, config kafkad.Config) (*kafkad.Server, *kafkaGroup) {
	t.Helper()
	server, err := kafkad.Start(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	client, err := kgo.NewClient(kgo.SeedBrokers(server.Address()), kgo.UnknownTopicRetries(-1))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	on := &kafkaTopic{t: t, brokers: []string{server.Address()}, admin: kadm.NewClient(client), topic: "orders"}
	_, err = on.admin.CreateTopic(t.Context(), 2, 1, nil, on.topic)
	require.NoError(t, err)
	return server, groupOf(t, on)
}

func TestKafka_BrokerKilledInMidWorkLosesNothing(t *testing.T) {
	t.Parallel()
	const through = 20
	config := kafkad.Config{Dir: t.TempDir()}
	server, g := startKafka(t, config)
	g.produce(slices.Concat(count(0, 1, through), count(1, 1, through))...)
	member := g.member(nil)
	messages := g.subscribe(member)
	done := make(map[string]bool)
	for range through {
		msg := next(t, messages)
		done[msg.UUID] = true
		msg.Ack()
	}
	inWork := next(t, messages)
	server.Kill()
	config.Port = server.Port()
	again, err := kafkad.Start(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(again.Kill)
	done[inWork.UUID] = true
	inWork.Ack()

	var working sync.WaitGroup
	working.Go(func() { // what was acked around the kill may come again
		for msg := range messages {
			done[msg.UUID] = true
			msg.Ack()
		}
	})
	g.reaches(0, through)
	g.reaches(1, through)
	require.NoError(t, member.Close())
	working.Wait()
	require.Len(t, done, 2*through)
}
