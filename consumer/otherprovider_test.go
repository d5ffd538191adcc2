package consumer_test

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

func TestCalls_ARetryAtAnotherProviderIsNotSent(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery = consumer.SafeToRepeat(time.Hour) })
	stripe, adyen := startProvider(t, provider.StripeV1()), startProvider(t, provider.Adyen())
	run := func(end error, calls ...purchase) error {
		_, err := b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "1"}}, func(ctx context.Context) (store.Answer, error) {
			for _, one := range calls {
				if err := one.pay(ctx); err != nil {
					return store.Answer{}, provider.Mark(ctx, err)
				}
			}
			return store.Answer{}, end
		})
		return err
	}
	require.ErrorIs(t, run(io.EOF, stripe), io.EOF)
	require.ErrorIs(t, run(nil, adyen), provider.ErrParametersDiffer)
	require.Empty(t, adyen.fake.Charges())
	require.NoError(t, run(nil, stripe, adyen), "a handler may call both")
}
