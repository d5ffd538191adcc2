package consumer_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

var restored = store.DistrustOrder{Consumer: "billing", Who: "ann", Why: "restored a backup"}

func eachPolicy(t *testing.T, test func(t *testing.T, policy dedup.ExpiredPolicy)) {
	t.Parallel()
	for _, policy := range []dedup.ExpiredPolicy{dedup.RejectExpired, dedup.NewGeneration} {
		t.Run(fmt.Sprint(policy), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, policy) })
		})
	}
}

func TestDistrust_ARunningLeasedConsumerObeysAtOnce(t *testing.T) {
	eachPolicy(t, func(t *testing.T, policy dedup.ExpiredPolicy) {
		b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Expired = policy })
		pay := func(msg *message.Message) {
			_, err := b.Middleware(b.charge)(msg)
			require.NoError(t, err)
		}
		pay(stampedAgo("1", 0))
		require.NoError(t, b.store.Distrust(t.Context(), restored))
		pay(stampedAgo("lost", time.Second))
		require.EqualValues(t, 1, b.charges.Load())
		time.Sleep(2 * time.Minute)
		pay(stampedAgo("2", 0))
		require.EqualValues(t, 2, b.charges.Load())
	})
}

func TestDistrust_ARunningTransactionalConsumerObeysSoon(t *testing.T) {
	eachPolicy(t, func(t *testing.T, policy dedup.ExpiredPolicy) {
		for _, one := range []struct{ before, after, within time.Duration }{
			{before: 0, after: time.Hour},                              // a replay begins
			{before: time.Hour, after: time.Hour, within: time.Second}, // in a backlog
			{before: 0, after: 30 * time.Second, within: time.Minute},
		} {
			b := setup(t, func(config *consumer.Config) { config.Expired = policy })
			b.acked(stampedAgo("1", one.before), bill)
			require.NoError(t, b.memory.Distrust(t.Context(), restored))
			time.Sleep(one.within)
			b.acked(stampedAgo("lost", one.after), bill)
			b.effects("1")
			b.dead(dedup.ClassExpired)
		}
	})
}

// askedStore counts how often a cutoff is read.
type askedStore struct {
	*memory.Store
	asked atomic.Int32
}

func (s *askedStore) Forgotten(ctx context.Context, of store.Consumer) (time.Time, error) {
	s.asked.Add(1)
	return s.Store.Forgotten(ctx, of)
}

func (s *askedStore) Distrusted(ctx context.Context, of store.Consumer) (time.Time, error) {
	s.asked.Add(1)
	return s.Store.Distrusted(ctx, of)
}

func TestDistrust_CostsATransactionalConsumerFewRoundTrips(t *testing.T) {
	eachPolicy(t, func(t *testing.T, policy dedup.ExpiredPolicy) {
		for age, every := range map[time.Duration]time.Duration{0: 2 * time.Second, time.Hour: 30 * time.Millisecond} {
			st := &askedStore{Store: memory.New()}
			billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Expired: policy})
			require.NoError(t, err)
			for i := range 50 {
				_, err := billing.Middleware(bill)(stampedAgo(fmt.Sprint(i), age))
				require.NoError(t, err)
				time.Sleep(every)
			}
			require.EqualValues(t, 2, st.asked.Load(), "messages that are %v old", age)
		}
	})
}
