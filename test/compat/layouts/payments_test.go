package layouts_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// These payments derive their provider keys themselves. The bank answers only the finisher, and notes the keys of both sides.

// The payers.
const (
	byConsumer = "consumer"
	bySaga     = "saga"
)

func (s shop) callBank(ctx context.Context, payer string) error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.bank+"/v1/charges", strings.NewReader("amount=500&currency=eur&description="+payer))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Authorization", "Bearer sk_test_shop")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return provider.Mark(ctx, err)
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

func (s shop) performer(name string) *consumer.Leased {
	performer, err := consumer.NewLeased(s.st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: name, Key: consumer.Metadata("id"), MaxAttempts: 1000, Logger: silent}, // the oldest releases need a Key
		Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(s, err)
	return performer
}

func (s shop) performPayment() error {
	_, _, err := s.performer("charging").Perform(s.Context(), keyOf("unanswered"), func(ctx context.Context) (store.Answer, error) {
		return store.Answer{}, s.callBank(ctx, byConsumer)
	})
	return err
}

func (s shop) writePayment() { require.Error(s, s.performPayment()) }

func (s shop) finishPayment() {
	// On DynamoDB, the clock of a new process is up to a second behind.
	require.EventuallyWithT(s, func(t *assert.CollectT) { require.NoError(t, s.performPayment()) }, patience, glance)
}

// runCheckout starts or joins a saga that pays, and runs it until the assertions of done hold.
func (s shop) runCheckout(st withSagas, done func(*assert.CollectT, saga.Instance[parcel])) {
	pay := saga.Leased(s.performer("checkout-charging"), func(ctx context.Context, _ *parcel) error { return s.callBank(ctx, bySaga) })
	checkout, err := saga.New(st, saga.Definition[parcel]{Name: "checkout", Version: 1, Retention: 7 * 24 * time.Hour, Steps: []saga.Step[parcel]{
		{Name: "pay", Do: pay, Pivot: true, Retry: saga.Retry{MaxAttempts: 1000, First: time.Second, Longest: time.Second}},
	}})
	require.NoError(s, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{Logger: silent}, checkout)
	require.NoError(s, err)
	_, err = checkout.Start(s.Context(), keyOf("paying"), parcel{})
	require.NoError(s, err)
	s.runUntil(runner.Run, func(t *assert.CollectT) {
		found, err := checkout.Find(s.Context(), keyOf("paying"))
		require.NoError(t, err)
		done(t, found)
	})
}

func (s shop) writePayingSaga(st withSagas) {
	s.runCheckout(st, func(t *assert.CollectT, found saga.Instance[parcel]) {
		require.Equal(t, store.SagaRunning, found.Status)
		require.NotEmpty(t, found.Reason)
	})
}

func (s shop) finishPayingSaga(st withSagas) {
	s.runCheckout(st, func(t *assert.CollectT, found saga.Instance[parcel]) {
		require.Equal(t, store.SagaCompleted, found.Status, found.Reason)
	})
}
