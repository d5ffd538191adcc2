//go:build !noredis

package e2e_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	entries "github.com/oncebox/oncebox/consumer/redis"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store"
)

// The table of rights in docs/brokers/redis.md.
const (
	redisRelay  = "~orders +xadd"
	redisWorker = "~orders +xgroup|create +xreadgroup +xack +xpending +xclaim +xinfo|consumers +xgroup|delconsumer"
)

func TestRedis_TheseRightsAreEnoughAndWhatLacksIsNamed(t *testing.T) {
	t.Parallel()
	address, admin := startRedis(t)
	as := func(user, rights string) *redis.Client {
		rule := []any{"ACL", "SETUSER", user, "on", ">" + user}
		for _, one := range strings.Fields(rights) {
			rule = append(rule, one)
		}
		require.NoError(t, admin.Do(t.Context(), rule...).Err())
		options, err := redis.ParseURL(address)
		require.NoError(t, err)
		options.Username, options.Password = user, user
		client := redis.NewClient(options)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	publisher, err := redisstream.NewPublisher(redisstream.PublisherConfig{Client: as("relay", redisRelay)}, nil)
	require.NoError(t, err)
	to, err := sink.New(publisher, sink.Config{})
	require.NoError(t, err)
	results := to.Publish(t.Context(), outbox.Page{Messages: []store.Outgoing{
		outgoing("orders", "a", "1"), outgoing("refunds", "b", "2"), outgoing("orders", "c", "3"),
	}})
	require.NoError(t, results[0])
	require.ErrorIs(t, results[1], outbox.ErrTopicOutage)
	require.ErrorContains(t, results[1], "NOPERM")
	require.NoError(t, results[2])

	read := func(client *redis.Client) (<-chan *message.Message, func() error, error) {
		sub, err := redisstream.NewSubscriber(redisstream.SubscriberConfig{
			Client: client, ConsumerGroup: "billing", Unmarshaller: entries.Unmarshaler{}, DisableIndefiniteInitialBlock: true,
			MaxIdleTime: 100 * time.Millisecond, ClaimInterval: 20 * time.Millisecond,
			CheckConsumersInterval: 20 * time.Millisecond, ConsumerTimeout: 200 * time.Millisecond,
		}, watermill.NewSlogLogger(log))
		require.NoError(t, err)
		t.Cleanup(func() { _ = sub.Close() })
		messages, err := sub.Subscribe(context.WithoutCancel(t.Context()), "orders")
		return messages, sub.Close, err
	}
	_, _, err = read(as("stranger", "~refunds +@all"))
	require.ErrorContains(t, err, "NOPERM")
	require.NoError(t, admin.Do(t.Context(), "ACL", "LOG", "RESET").Err())
	messages, end, err := read(as("worker", redisWorker))
	require.NoError(t, err)
	next(t, messages)
	require.NoError(t, end()) // and the next one takes its entry over
	messages, _, err = read(as("worker", redisWorker))
	require.NoError(t, err)
	next(t, messages).Ack()
	next(t, messages).Ack()
	require.Eventually(t, func() bool { // all that the adapter may do was done
		stats := admin.Info(t.Context(), "commandstats").Val()
		for _, command := range strings.Fields(redisWorker)[1:] {
			if !strings.Contains(stats, "cmdstat_"+strings.TrimPrefix(command, "+")+":") {
				return false
			}
		}
		return true
	}, patience, 10*time.Millisecond, "the adapter needs fewer rights")
	refused, err := admin.Do(t.Context(), "ACL", "LOG").Slice()
	require.NoError(t, err)
	require.Empty(t, refused)
}
