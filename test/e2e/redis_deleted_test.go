//go:build !noredis

package e2e_test

import (
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	entries "github.com/oncebox/oncebox/consumer/redis"
)

func TestRedis_AStreamThatWasDeletedIsReadAgain(t *testing.T) {
	t.Parallel()
	address, admin := startRedis(t)
	options, err := redis.ParseURL(address)
	require.NoError(t, err)
	client := redis.NewClient(options)
	sub, err := redisstream.NewSubscriber(redisstream.SubscriberConfig{
		Client: client, ConsumerGroup: "billing", Unmarshaller: entries.Unmarshaler{}, DisableIndefiniteInitialBlock: true,
		ShouldStopOnReadErrors: entries.KeepGroup(func() error {
			return client.XGroupCreateMkStream(context.Background(), "orders", "billing", "0").Err()
		}),
	}, watermill.NewSlogLogger(log))
	require.NoError(t, err)
	t.Cleanup(func() { _ = sub.Close() })
	messages, err := sub.Subscribe(context.WithoutCancel(t.Context()), "orders")
	require.NoError(t, err)
	for _, id := range []string{"before", "after"} {
		require.NoError(t, admin.XAdd(t.Context(), &redis.XAddArgs{Stream: "orders", Values: []string{"order_id", id}}).Err())
		msg := next(t, messages)
		require.Equal(t, id, msg.Metadata.Get("order_id"))
		msg.Ack()
		require.NoError(t, admin.Del(t.Context(), "orders").Err())
	}
}
