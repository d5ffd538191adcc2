package redis_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

func TestStore_MoreCallersThanAPipelineTakesPassOneThatHangs(t *testing.T) {
	t.Parallel()
	client, beforeNext := losingClient(t, start(t, ""), 3)
	st := open(t, client, redis.Config{})
	require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claimOf(t, "loads the scripts")), store.Ending{}, nil))
	pay := func(claim store.RecordClaim) func() error {
		return func() error {
			lease, _, err := st.Take(t.Context(), claim)
			if err != nil {
				return err
			}
			return st.SettleRecord(t.Context(), lease, store.Ending{}, nil)
		}
	}
	var first, others errgroup.Group
	hangs, goOn := make(chan struct{}), make(chan struct{})
	beforeNext(func() { close(hangs); <-goOn })
	first.Go(pay(claimOf(t, "hangs")))
	<-hangs
	for key := range 500 {
		others.Go(pay(claimOf(t, strconv.Itoa(key))))
	}
	require.NoError(t, others.Wait())
	close(goOn)
	require.NoError(t, first.Wait())
}
