package consumer_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// tellsCutoffs hands out cutoffs with its leases.
type tellsCutoffs struct {
	askedStore
	cutoffs store.Cutoffs
}

func (s *tellsCutoffs) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	lease, held, err := s.Store.Take(ctx, claim)
	if claim.AsksCutoffs {
		lease.Cutoffs = s.cutoffs
	}
	return lease, held, err
}

func TestForgotten_CutoffsThatComeWithTheLeaseAreNotAskedFor(t *testing.T) {
	eachPolicy(t, func(t *testing.T, policy dedup.ExpiredPolicy) {
		st := &tellsCutoffs{askedStore: askedStore{Store: memory.New()}}
		st.cutoffs = store.Cutoffs{Read: true, Forgotten: time.Now().Add(-2 * time.Hour), Distrusted: time.Now().Add(-4 * time.Hour)}
		payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
			Config: consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), Expired: policy}, Recovery: consumer.Manual(),
		})
		require.NoError(t, err)
		for age, want := range map[time.Duration]bool{time.Hour: true, 3 * time.Hour: policy == dedup.NewGeneration, 5 * time.Hour: false} {
			ran := false
			_, err := payments.Middleware(func(*message.Message) ([]*message.Message, error) {
				ran = true
				return nil, nil
			})(stampedAgo(age.String(), age))
			require.NoError(t, err)
			require.Equal(t, want, ran, "a message that is %v old", age)
		}
		require.Zero(t, st.asked.Load())
	})
}
