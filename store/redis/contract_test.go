package redis_test

import (
	"context"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/store/redis"
	"github.com/oncebox/oncebox/store/storetest"
)

func TestStore_KeepsTheContract(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(t *testing.T) (goredis.UniversalClient, redis.Keeps){
		"one Redis": func(t *testing.T) (goredis.UniversalClient, redis.Keeps) { return shared(t), redis.ByService },
		"a cluster of Valkey with replicas": func(t *testing.T) (goredis.UniversalClient, redis.Keeps) {
			_, client := startCluster(t, valkey(t), true, "--cluster-node-timeout", "60000")
			return client, redis.ByReplicas(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, keeps := connect(t)
			storetest.Run(t, func(t *testing.T) storetest.Backend {
				st := open(t, client, redis.Config{Keeps: keeps, Confirm: patience / 2})
				return storetest.Backend{
					Inbox: st, Letters: st, Records: st, Calls: st, Resolver: st, Repairs: st, Watched: st, Sweeping: st,
					References: true, Amounts: true, Expects: true, Expires: true,
					Advance: func(_ context.Context, d time.Duration) error {
						st.Advance(d)
						return nil
					},
				}
			})
		})
	}
}
