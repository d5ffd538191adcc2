package redis_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

// naming adds the line to INFO by which a service names itself.
type naming string

func (naming) DialHook(next goredis.DialHook) goredis.DialHook { return next }
func (naming) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return next
}

func (n naming) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, command goredis.Cmder) error {
		err := next(ctx, command)
		if said, is := command.(*goredis.StringCmd); is && command.Name() == "info" {
			said.SetVal(said.Val() + string(n) + "\r\n")
		}
		return err
	}
}

// cutDown returns the settings of a server without an append-only file, the commands of administrators, and some more.
func cutDown(more ...string) []string {
	settings := []string{"--appendonly", "no"}
	for _, command := range append(more, "config", "debug", "save", "bgsave", "bgrewriteaof", "migrate", "module", "shutdown") {
		settings = append(settings, "--rename-command", command, "")
	}
	return settings
}

// works takes keys through each script of the store.
func works(t *testing.T, st *redis.Store) {
	t.Helper()
	for i := range 3 {
		claim := claimOf(t, fmt.Sprint(i))
		claim.NewKeys = 10
		require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claim), store.Ending{Answer: store.Answer{Body: []byte("paid")}}, nil))
		_, held, err := st.Take(t.Context(), claim)
		require.NoError(t, err)
		require.Equal(t, "paid", string(held.Answer.Body))
	}
	busy, err := st.BusiestScopes(t.Context(), 1)
	require.NoError(t, err)
	require.Len(t, busy, 1)
	_, err = st.Sweep(t.Context(), store.SweepOrder{Part: store.SweepRemains, Rows: 1000})
	require.NoError(t, err)
}

func TestManaged_EachServiceEndsAsTheManualSays(t *testing.T) {
	t.Parallel()
	primary, waitless := start(t, "", cutDown()...), start(t, "", cutDown("wait")...)
	require.NoError(t, start(t, "").Follow(t.Context(), primary.Port()))
	named := func(server *redisd.Server, line naming) goredis.UniversalClient {
		client := clientOf(t, server)
		client.AddHook(line)
		return client
	}
	elastiCache, upstash := named(primary, "os:Amazon ElastiCache"), named(waitless, "upstash_version:1.19.8")
	_, memoryDB := startCluster(t, "", false, append(cutDown(), "--cluster-node-timeout", "60000")...)
	memoryDB.OnNewNode(func(node *goredis.Client) { node.AddHook(naming("os:Amazon MemoryDB")) })
	for _, one := range []struct {
		service string
		client  goredis.UniversalClient
		keeps   redis.Keeps
		refusal string
	}{
		{"MemoryDB", memoryDB, redis.ByService, ""},
		{"ElastiCache", elastiCache, redis.ByReplicas(1), ""},
		{"ElastiCache", elastiCache, redis.ByService, "choose ByReplicas"},
		{"ElastiCache Serverless", clientOf(t, waitless), redis.ByReplicas(1), "no command WAIT"},
		{"Upstash", upstash, redis.MayForget, ""},
		{"Upstash", upstash, redis.ByService, "choose MayForget"},
		{"Upstash", upstash, redis.ByReplicas(1), "choose MayForget"},
		{"another", clientOf(t, primary), redis.ByReplicas(1), ""},
		{"another", clientOf(t, primary), redis.ByService, "choose ByReplicas"},
		{"one without a replica", clientOf(t, waitless), redis.ByService, ""},
		{"one without scripts", clientOf(t, start(t, "", cutDown("eval", "evalsha")...)), redis.MayForget, "no command EVAL"},
		{"one without INFO", clientOf(t, start(t, "", cutDown("info")...)), redis.MayForget, "no command INFO"},
	} {
		t.Run(one.service+" "+one.keeps.String(), func(t *testing.T) {
			var log bytes.Buffer
			st := open(t, one.client, redis.Config{Keeps: one.keeps, Confirm: patience / 2, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			err := st.Prepare(t.Context())
			if one.refusal != "" {
				require.ErrorContains(t, err, one.refusal)
				require.NotErrorIs(t, err, store.ErrUnavailable)
				return
			}
			require.NoError(t, err)
			works(t, st)
			require.Empty(t, log.String())
		})
	}
}

func TestManaged_AReplicaThatIsAddedLaterIsRefused(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	primary := start(t, "", "--appendfsync", "always")
	st := open(t, clientOf(t, primary), redis.Config{Keeps: redis.ByService, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, st.Prepare(t.Context()))
	require.Empty(t, log.String())
	require.NoError(t, start(t, "").Follow(t.Context(), primary.Port()))
	require.ErrorContains(t, st.Prepare(t.Context()), "choose ByReplicas")
}

func TestManaged_TheStoreFollowsANameToANewPrimary(t *testing.T) {
	t.Parallel()
	former, next := start(t, ""), start(t, "")
	var named atomic.Pointer[redisd.Server]
	named.Store(former)
	st := open(t, closing(t, goredis.NewClient(&goredis.Options{
		ReadTimeout: patience, Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, named.Load().Address())
		},
	})), redis.Config{})
	require.NoError(t, st.Prepare(t.Context()))
	require.NoError(t, former.Follow(t.Context(), next.Port()))
	named.Store(next)
	require.ErrorContains(t, st.Prepare(t.Context()), "is a replica")
	works(t, st)
}

// grant gives the user "shop" the rights that the manual names, and applies further rules.
func grant(t *testing.T, on *redisd.Server, rules ...string) {
	t.Helper()
	manual, err := os.ReadFile("../../docs/redis.md")
	require.NoError(t, err)
	rights := strings.Fields(regexp.MustCompile(`(?m)^~\{oncebox:.*$`).FindString(string(manual)))
	do(t, on, slices.Concat([]string{"ACL", "SETUSER", "shop", "reset", "on", ">secret"}, rights, rules)...)
}

func TestStore_WorksWithTheRightsThatTheManualNames(t *testing.T) {
	t.Parallel()
	nodes, _ := startCluster(t, "", false, "--cluster-node-timeout", "60000")
	server := start(t, "")
	for _, one := range append(nodes, server) {
		grant(t, one)
	}
	for _, client := range []goredis.UniversalClient{
		goredis.NewClient(&goredis.Options{Addr: server.Address(), DB: 1, ClientName: "shop", Username: "shop", Password: "secret", ReadTimeout: patience}),
		goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{nodes[0].Address()}, ReadOnly: true, Username: "shop", Password: "secret", ReadTimeout: patience}),
	} {
		st := open(t, closing(t, client), redis.Config{Prefix: redis.DefaultPrefix, Keeps: redis.ByService})
		require.NoError(t, st.Prepare(t.Context()))
		works(t, st)
		stranger := open(t, client, redis.Config{})
		require.ErrorIs(t, stranger.Prepare(t.Context()), store.ErrNoRights)
		_, _, err := stranger.Take(t.Context(), claimOf(t, "1"))
		require.ErrorIs(t, err, store.ErrNoRights)
	}
	for _, command := range []string{"client pause 1", "client kill type normal", "function flush", "script flush", "config get masterauth", "cluster reset", "flushall"} {
		require.NotEqual(t, "OK", do(t, server, strings.Fields("ACL DRYRUN shop "+command)...), command)
	}
}

func TestStore_WorksWithTheRightsThatAnEarlierManualNames(t *testing.T) {
	t.Parallel()
	const rights = "~{oncebox:* +@connection +@scripting +get +set +getrange +del +bitfield +zadd +zrem +zrange +time +info +wait +config|get"
	server := start(t, "")
	do(t, server, strings.Fields("ACL SETUSER shop reset on >secret "+rights)...)
	client := goredis.NewClient(&goredis.Options{Addr: server.Address(), Username: "shop", Password: "secret", ReadTimeout: patience})
	st := open(t, closing(t, client), redis.Config{Prefix: redis.DefaultPrefix, Keeps: redis.ByService})
	require.NoError(t, st.Check(t.Context(), store.UseService))
	works(t, st)
}

func TestCheck_NamesEachRightThatIsMissing(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"", valkey(t)} {
		server := start(t, program)
		client := closing(t, goredis.NewClient(&goredis.Options{Addr: server.Address(), Username: "shop", Password: "secret", ReadTimeout: patience}))
		st := open(t, client, redis.Config{Prefix: redis.DefaultPrefix, Keeps: redis.ByReplicas(1)})
		for _, command := range strings.Fields("info evalsha get set getrange del bitfield zadd zrem zrange time wait eval") {
			grant(t, server, "-"+command)
			err := st.Check(t.Context(), store.UseService)
			require.ErrorIs(t, err, store.ErrNoRights, command)
			require.NotErrorIs(t, err, store.ErrUnavailable)
			require.ErrorContains(t, err, "needs +"+command)
		}
		require.NoError(t, st.Check(t.Context(), store.UseReader))
		grant(t, server)
		do(t, server, "CONFIG", "SET", "maxmemory", "1", "min-replicas-to-write", "1")
		require.NoError(t, st.Check(t.Context(), store.UseService), "an outage is no missing right")
	}
}
