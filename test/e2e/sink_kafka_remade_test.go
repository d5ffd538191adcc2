//go:build !nokafka

package e2e_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// An administrator adds partitions, deletes the topic and makes it again, while a relay and a worker run.
func TestKafkaSinks_ATopicThatGrowsAndIsMadeAgainLosesAndDoublesNothing(t *testing.T) {
	t.Parallel()
	const each = 200
	for name, open := range map[string]func(sink.Config) (outbox.Sink, error){
		"at least once": func(c sink.Config) (outbox.Sink, error) { return sink.New(c) },
		"exactly once":  func(c sink.Config) (outbox.Sink, error) { return sink.NewTransactional(t.Context(), c) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := makeKafkaGroup(t, 1)
			often := []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(time.Second)}
			config := g.kafkaTopic.config()
			config.Options = often
			to, err := open(config)
			require.NoError(t, err)
			t.Cleanup(to.(interface{ Close() }).Close)
			st := memory.New()
			var outages atomic.Int64
			relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{RetryMax: time.Second, OnEvent: func(_ context.Context, e outbox.Event) {
				if e.Kind == outbox.EventOutage {
					outages.Add(1)
				}
			}})
			require.NoError(t, err)
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- relay.Run(ctx) }()
			defer func() { stop(); require.NoError(t, <-ended) }()

			messages := g.subscribe(g.member(func(c *kafka.Config) { c.Options = often }))
			sent := 0
			send := func() {
				var some []outbox.Message
				for range each {
					sent++
					some = append(some, outbox.Message{ID: uuid.NewString(), Topic: g.topic, Key: fmt.Sprint(sent % 20), Payload: fmt.Append(nil, sent)})
				}
				unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID(uuid.New()), Consumer: store.Consumer{Name: "shop", Retention: time.Hour}})
				require.NoError(t, err)
				require.NoError(t, outbox.Append(unit.Context(t.Context()), st, some...))
				require.NoError(t, unit.Commit(t.Context()))
			}
			seen := make(map[string]bool)
			handled := func() {
				t.Helper()
				for len(seen) < sent {
					msg := next(t, messages)
					require.False(t, seen[string(msg.Payload)], "%s comes twice", msg.Payload)
					seen[string(msg.Payload)] = true
					msg.Ack()
				}
			}
			send()
			_, err = g.admin.CreatePartitions(t.Context(), 3, g.topic)
			require.NoError(t, err)
			send()
			handled()

			_, err = g.admin.DeleteTopic(t.Context(), g.topic)
			require.NoError(t, err)
			g.eventually(func() string { // until then the broker takes records, and forgets them
				if ends, err := g.admin.ListEndOffsets(t.Context(), g.topic); err == nil && ends.Error() == nil {
					return "the topic is there still"
				}
				return ""
			})
			send()
			g.eventually(func() string {
				if outages.Load() == 0 {
					return "nobody is told that the topic is missing"
				}
				return ""
			})
			_, err = g.admin.CreateTopic(t.Context(), 2, 1, nil, g.topic)
			require.NoError(t, err)
			send()
			handled()
			select {
			case msg := <-messages:
				require.Fail(t, "another message came", "%s", msg.Payload)
			default:
			}
			var stored int64
			ends, err := g.admin.ListCommittedOffsets(t.Context(), g.topic)
			require.NoError(t, err)
			ends.Each(func(one kadm.ListedOffset) { stored += one.Offset })
			if name == "at least once" { // transactions have records of their own
				require.EqualValues(t, 2*each, stored)
			}
		})
	}
}
