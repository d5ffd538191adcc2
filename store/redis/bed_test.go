package redis_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

// patience bounds every wait for a fact.
const patience = 2 * time.Minute

var quiet = slog.New(slog.DiscardHandler)

// shared is a client of the server that the environment names.
func shared(t *testing.T) *goredis.Client {
	t.Helper()
	options, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	require.NoError(t, err, "ONCEBOX_REDIS_URL is not set; `go run ./test/env -redis -- COMMAND` starts a server")
	options.ReadTimeout = patience
	return closing(t, goredis.NewClient(options))
}

func closing[C goredis.UniversalClient](t *testing.T, client C) C {
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// start runs a server of the test's own.
func start(t *testing.T, program string, settings ...string) *redisd.Server {
	t.Helper()
	server, err := redisd.Start(t.Context(), redisd.Config{Dir: t.TempDir(), Program: program, Settings: settings})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	return server
}

func clientOf(t *testing.T, server *redisd.Server) *goredis.Client {
	return closing(t, goredis.NewClient(&goredis.Options{Addr: server.Address(), ReadTimeout: patience}))
}

func startCluster(t *testing.T, program string, replicated bool, settings ...string) ([]*redisd.Server, *goredis.ClusterClient) {
	t.Helper()
	nodes, err := redisd.StartCluster(t.Context(), redisd.Config{Dir: t.TempDir(), Program: program, Settings: settings}, 3, replicated)
	for _, node := range nodes {
		t.Cleanup(node.Kill)
	}
	require.NoError(t, err)
	addresses := []string{nodes[0].Address(), nodes[1].Address(), nodes[2].Address()}
	// The store must not follow the client to a replica.
	return nodes, closing(t, goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: addresses, RouteRandomly: true, ReadTimeout: patience}))
}

func valkey(t *testing.T) string {
	t.Helper()
	program, err := redisd.Valkey(t.Context())
	require.NoError(t, err)
	return program
}

// open returns a store with a prefix of its own, unless config has one.
func open(t *testing.T, client goredis.UniversalClient, config redis.Config) *redis.Store {
	t.Helper()
	if config.Prefix == "" {
		config.Prefix = "test-" + rand.Text()[:10]
	}
	if config.Keeps == (redis.Keeps{}) {
		config.Keeps = redis.MayForget
	}
	if config.Logger == nil {
		config.Logger = quiet
	}
	st, err := redis.New(client, config)
	require.NoError(t, err)
	return st
}

var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

// claimOf is a new delivery's claim on a key.
func claimOf(t *testing.T, id string) store.RecordClaim {
	t.Helper()
	key := dedup.Key{Scope: dedup.Global, ID: id}
	claimID, err := dedup.NewClaimID(billing.Name, key)
	require.NoError(t, err)
	return store.RecordClaim{Claim: store.Claim{ID: claimID, Consumer: billing}, Key: key, Lease: time.Hour, Holder: [16]byte([]byte(rand.Text()))}
}

func own(t *testing.T, st *redis.Store, claim store.RecordClaim) store.RecordLease {
	t.Helper()
	lease, held, err := st.Take(t.Context(), claim)
	require.NoError(t, err)
	require.Nil(t, held)
	return lease
}

func do(t *testing.T, on *redisd.Server, words ...string) string {
	t.Helper()
	said, err := on.Do(context.WithoutCancel(t.Context()), words...)
	require.NoError(t, err)
	return said
}
