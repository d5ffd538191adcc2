//go:build !noredis

package e2e_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// A handler asks a Redis, too. What is wrong with that is not the message's fault; what it writes there is.
func TestOnce_ARedisThatAHandlerAsksCostsNoAttempts(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct{ wrong, mend []any }{
		"full":             {[]any{"CONFIG", "SET", "maxmemory", "1"}, []any{"CONFIG", "SET", "maxmemory", "0"}},
		"without replicas": {[]any{"CONFIG", "SET", "min-replicas-to-write", "1"}, []any{"CONFIG", "SET", "min-replicas-to-write", "0"}},
		"without a grant":  {[]any{"ACL", "SETUSER", "shop", "-set"}, []any{"ACL", "SETUSER", "shop", "+set"}},
		"closed to it":     {[]any{"ACL", "SETUSER", "shop", "off"}, []any{"ACL", "SETUSER", "shop", "on"}},
		"a replica":        {nil, []any{"REPLICAOF", "NO", "ONE"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address, admin := startRedis(t)
			require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all").Err())
			options, err := redis.ParseURL(address)
			require.NoError(t, err)
			options.Username, options.Password, options.MaxRetries = "shop", "secret", -1
			client := redis.NewClient(options)
			t.Cleanup(func() { _ = client.Close() })

			db := pgtest.Migrated(t)
			st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			var events []consumer.Event
			noting, err := consumer.New(st, consumer.Config{
				Name: "shop", Key: consumer.MessageUUID(), MaxAttempts: 2, NackDelay: -1, StoreRetries: -1,
				OnEvent: func(_ context.Context, event consumer.Event) { events = append(events, event) },
			})
			require.NoError(t, err)
			note := noting.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				if err := client.Set(msg.Context(), msg.UUID, "1", 0).Err(); err != nil {
					return nil, fmt.Errorf("note it: %w", err)
				}
				return nil, nil
			})
			if one.wrong == nil {
				master, _ := startRedis(t)
				follow(t, admin, master)
			} else {
				require.NoError(t, admin.Do(t.Context(), one.wrong...).Err())
			}
			for range 4 {
				_, err := note(message.NewMessage("7", nil))
				require.Error(t, err)
			}
			for _, event := range events {
				require.Equal(t, consumer.EventUnavailable, event.Kind)
			}
			require.NoError(t, admin.Do(t.Context(), one.mend...).Err())
			_, err = note(message.NewMessage("7", nil))
			require.NoError(t, err)
			require.Equal(t, "1", admin.Get(t.Context(), "7").Val())

			push := noting.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				return nil, client.LPush(msg.Context(), "7", "1").Err() // a value of another kind
			})
			_, err = push(message.NewMessage("8", nil))
			require.Error(t, err)
			_, err = push(message.NewMessage("8", nil))
			require.NoError(t, err)
			letters, err := st.Letters(t.Context(), "shop", 10)
			require.NoError(t, err)
			require.Len(t, letters, 1)
		})
	}
}
