//go:build !noredis

package e2e_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// told counts what a relay tells.
type told struct {
	mu     sync.Mutex
	counts map[outbox.EventKind]int
}

func (c *told) note(_ context.Context, e outbox.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[e.Kind]++
}

func (c *told) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.counts)
}

func (c *told) count(kind outbox.EventKind) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[kind]
}

func startRedis(t *testing.T) (url string, client *redis.Client) {
	t.Helper()
	server, err := redisd.Start(context.WithoutCancel(t.Context()), redisd.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	options, err := redis.ParseURL(server.URL())
	require.NoError(t, err)
	client = redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return server.URL(), client
}

// follow makes a server a replica of another one, and waits until it has its data.
func follow(t *testing.T, replica *redis.Client, master string) {
	t.Helper()
	at, err := url.Parse(master)
	require.NoError(t, err)
	require.NoError(t, replica.Do(t.Context(), "REPLICAOF", at.Hostname(), at.Port()).Err())
	require.Eventually(t, func() bool {
		return strings.Contains(replica.Info(t.Context(), "replication").Val(), "master_link_status:up")
	}, patience, 10*time.Millisecond)
}

// A failover makes the master that clients are connected to a replica, and the next one a master again.
func TestRelay_ARedisThatIsAReplicaForAWhileGivesUpNoMessage(t *testing.T) {
	t.Parallel()
	first, master := startRedis(t)
	second, other := startRedis(t)
	follow(t, other, first)

	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	broker, err := brokers.Open(t.Context(), brokers.Redis, brokers.Addresses{Redis: first})
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	to, end, err := broker.Sink(t.Context())
	require.NoError(t, err)
	t.Cleanup(end)
	seen := &told{counts: make(map[outbox.EventKind]int)}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{
		PollMax: 20 * time.Millisecond, RetryMin: time.Millisecond, RetryMax: 10 * time.Millisecond, MaxAttempts: 2, OnEvent: seen.note,
	})
	require.NoError(t, err)
	running, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(running) }()
	defer func() { stop(); require.NoError(t, <-ended) }()

	var want []string
	send := func(n int) {
		for range n {
			payload := fmt.Sprint(len(want))
			want = append(want, payload)
			require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
				return outbox.Append(t.Context(), st.Tx(tx), outbox.Message{Topic: "orders", Key: fmt.Sprint(len(want) % 5), Payload: []byte(payload)})
			}))
		}
		st.Wake()
	}
	stored := func() (payloads []string) {
		all, err := broker.Read(t.Context(), "orders")
		require.NoError(t, err)
		for _, one := range all {
			payloads = append(payloads, string(one))
		}
		return payloads
	}
	send(20)
	require.Eventually(t, func() bool { return len(stored()) == 20 }, patience, 10*time.Millisecond)
	// A failover loses what the replica has not yet got.
	require.Eventually(t, func() bool { return other.XLen(t.Context(), "orders").Val() == 20 }, patience, 10*time.Millisecond)

	require.NoError(t, other.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
	follow(t, master, second)
	send(200)
	require.Eventually(t, func() bool { return seen.count(outbox.EventOutage) > 0 }, patience, 10*time.Millisecond)
	refused := func() int64 {
		_, count, _ := strings.Cut(master.Info(t.Context(), "errorstats").Val(), "errorstat_READONLY:count=")
		var n int64
		_, _ = fmt.Sscan(count, &n)
		return n
	}
	require.Eventually(t, func() bool { return refused() > 10 }, patience, 10*time.Millisecond, "it is not tried again")

	require.NoError(t, master.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
	require.Eventually(t, func() bool { return len(stored()) >= len(want) }, patience, 10*time.Millisecond)
	require.ElementsMatch(t, want, stored())
	require.Eventually(t, func() bool { return seen.count(outbox.EventRecovered) > 0 }, patience, 10*time.Millisecond)
	require.Zero(t, seen.count(outbox.EventDead))
	require.Zero(t, seen.count(outbox.EventParked))
}
