// Package rig has what the scenes, crash tests and benchmarks on Redis and DynamoDB share: clients, and a line that fails.
package rig

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/store/redis"
)

// Patience bounds every wait for a fact.
const Patience = 3 * time.Minute

// RedisVariable holds the address of a Redis that others use too.
const RedisVariable = "ONCEBOX_REDIS_URL"

// Quiet logs nothing.
var Quiet = slog.New(slog.DiscardHandler)

// Name returns a new name for a table, a prefix or a schema.
func Name() string { return "test_" + strings.ToLower(rand.Text()[:12]) }

// Until waits for a fact, for at most [Patience].
func Until(ctx context.Context, fact string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	if err := await.Until(ctx, 2*time.Millisecond, func() (bool, error) { return holds(), nil }); err != nil {
		return fmt.Errorf("wait until %s: %w", fact, err)
	}
	return nil
}

// Redis is a store on one server, and its client.
type Redis struct {
	*redis.Store
	Client *goredis.Client
	prefix string
}

// OpenRedis returns the store with a prefix.
func OpenRedis(url, prefix string) (*Redis, error) {
	options, err := goredis.ParseURL(url)
	if err != nil {
		return nil, errors.New(RedisVariable + " is not set to a URL; `go run ./test/env -redis -- COMMAND` starts a server")
	}
	options.ReadTimeout = Patience
	r := &Redis{Client: goredis.NewClient(options), prefix: prefix}
	r.Store, err = redis.New(r.Client, redis.Config{Keeps: redis.ByService, Prefix: prefix, Logger: Quiet})
	return r, err
}

// Remove deletes the store's keys, and closes its client.
func (r *Redis) Remove(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	defer r.Client.Close()
	for cursor := uint64(0); ; {
		keys, next, err := r.Client.Scan(ctx, cursor, "{"+r.prefix+":*", 10_000).Result()
		if len(keys) > 0 {
			err = r.Client.Unlink(ctx, keys...).Err()
		}
		if cursor = next; cursor == 0 || err != nil {
			return err
		}
	}
}
