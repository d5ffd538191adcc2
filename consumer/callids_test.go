package consumer_test

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestCalls_ARetryForAnotherCustomerIsNotSent(t *testing.T) {
	t.Parallel()
	p := startProvider(t, provider.StripeV1())
	leased, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
		Config:   consumer.Config{Name: "billing", Key: consumer.NoMessages(), Logger: slog.New(slog.DiscardHandler)},
		Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	charge := func(customer string) error {
		p.path = "/v1/customers/" + customer + "/balance_transactions"
		_, err := leased.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: p.id}}, func(ctx context.Context) (store.Answer, error) {
			return store.Answer{}, provider.Mark(ctx, p.pay(ctx))
		})
		return err
	}
	p.fake.Plan(p.id, fakeprovider.BadGateway)
	require.ErrorContains(t, charge("cus_NffrFeUfNVxHib"), http.StatusText(http.StatusBadGateway))
	require.ErrorIs(t, charge("cus_QxwbLmRtsPaKdu"), provider.ErrParametersDiffer)
	require.Equal(t, map[string]int{p.id: 1}, p.fake.Charges())
}
