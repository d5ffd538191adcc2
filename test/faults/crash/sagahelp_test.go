//go:build failpoint

package crash_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/money/partly"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// desk is where people work on instances.
func (b *shop) desk(profile provider.Profile) (seller, *saga.Runner) {
	b.t.Helper()
	st, err := postgres.New(b.pg.db.Pool, postgres.Config{Schema: b.pg.db.Schema})
	require.NoError(b.t, err)
	operator := seller{payment: b.payment(profile, "manual"), tables: b.pg.pgTables, store: st}
	checkout, err := operator.checkout()
	require.NoError(b.t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	require.NoError(b.t, err)
	return operator, runner
}

// turnBack is what a customer asks for who no longer wants an order.
func (b *shop) turnBack(runner *saga.Runner, order string) {
	b.t.Helper()
	instance, err := dedup.NewSagaID("checkout", intent(order))
	require.NoError(b.t, err)
	err = runner.TurnBack(b.t.Context(), instance, "ada", "the customer has called")
	if !errors.Is(err, saga.ErrCannotTurnBack) && !errors.Is(err, store.ErrNoSaga) {
		require.NoError(b.t, err)
	}
}

// help does for parked instances what people do: they ask the provider about payments of which
// nobody knows, and let what has failed try again. It returns how many were parked.
func (b *shop) help(profile provider.Profile) int {
	b.t.Helper()
	operator, runner := b.desk(profile)
	parked, err := operator.store.ListSagas(b.t.Context(), "checkout", store.SagasParked, 0, 1000)
	require.NoError(b.t, err)
	if len(parked) == 0 {
		return 0
	}
	b.advance(leaseOver)
	payments, err := operator.payments()
	require.NoError(b.t, err)
	reconciliation, err := consumer.NewReconciliation(payments, consumer.ReconciliationConfig{
		Ask: consumer.ReconcilerFunc(operator.concludePayment), Grace: time.Second,
	})
	require.NoError(b.t, err)
	_, err = reconciliation.Once(b.t.Context())
	require.NoError(b.t, err)
	for _, one := range parked {
		if one.Undoing && partly.IsReason(one.Reason) { // a refund was declined with 200, and a retry makes no call
			b.refundByHand(profile, one.Key.ID)
			require.NoError(b.t, runner.MarkDone(b.t.Context(), one.ID, "ada", "refunded by hand"))
			continue
		}
		if partly.IsReason(one.Reason) { // a charge was declined with 200, and the reason advises this if no money has moved
			require.Zero(b.t, b.fakes[profile.Name].Charges()[one.Key.ID+charged], one.Reason)
			require.NoError(b.t, runner.TurnBack(b.t.Context(), one.ID, "ada", "the provider has no charge"))
			continue
		}
		require.NoError(b.t, runner.Retry(b.t.Context(), one.ID, "ada", "the provider works again"))
	}
	return len(parked)
}

// refundByHand asks the provider until it shows as many refunds of the order as charges.
func (b *shop) refundByHand(profile provider.Profile, order string) {
	b.t.Helper()
	fake := b.fakes[profile.Name]
	for try := 0; fake.Charges()[order+refunded] < fake.Charges()[order+charged]; try++ {
		require.Less(b.t, try, 10, "more faults than were planned")
		body := strings.NewReader(`{"amount":1200,"currency":"EUR"}`)
		request, err := http.NewRequestWithContext(b.t.Context(), http.MethodPost, fake.URL+fakeprovider.Paths(profile.Name)[0], body)
		require.NoError(b.t, err)
		request.Header.Set(fakeprovider.IntentHeader, order+refunded)
		request.Header.Set(profile.Header, fmt.Sprint("by-hand-", order, try))
		if answer, err := http.DefaultClient.Do(request); err == nil {
			require.NoError(b.t, answer.Body.Close())
		}
	}
}

// concludePayment gives up a payment that the provider does not have: its key may be one under which
// the provider repeats a failure.
func (s seller) concludePayment(ctx context.Context, pending consumer.Pending) (consumer.Finding, error) {
	if reference, err := s.find(ctx); reference == "" && err == nil {
		return consumer.FailedPermanently(store.Answer{}, "the provider has no payment"), nil
	}
	return s.reconcilePayment(ctx, pending)
}
