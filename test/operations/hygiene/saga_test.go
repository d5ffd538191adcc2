package hygiene_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// purchase is the data of a saga. Fault is the step that fails, and how.
type purchase struct {
	Card  string
	Fault map[string]string
}

// sell has sagas that are done, undone, and parked.
func (s *shop) sell(t *testing.T) {
	step := func(name string) func(context.Context, *purchase) error {
		return func(_ context.Context, bought *purchase) error {
			switch bought.Fault[name] {
			case "refused":
				return dedup.Permanent(errNoAccount)
			case "panic":
				panic(*bought)
			}
			return nil
		}
	}
	payments := s.leased(t, "cards", consumer.Manual(), nil)
	quick := saga.Retry{MaxAttempts: 1}
	checkout, err := saga.New(s.store, saga.Definition[purchase]{
		Name: "checkout", Fingerprint: dedup.Schema{Action: "buy", Fields: []dedup.Field{{Name: "Card"}}},
		Steps: []saga.Step[purchase]{
			{Name: "reserve", Do: saga.Local(step("reserve")), Compensate: saga.Local(step("release")), Retry: quick},
			{Name: "charge", Do: saga.Leased(payments, step("charge")), Compensate: saga.Leased(payments, step("refund")), Retry: quick},
			{Name: "confirm", Do: saga.Local(step("confirm")), Retry: quick},
		},
	})
	require.NoError(t, err)
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{
		PollMax: 10 * time.Millisecond,
		OnEvent: func(ctx context.Context, event saga.Event) {
			_ = s.Error("event of a saga", event.Err)
			s.metrics.Saga(ctx, event)
		},
	}, checkout)
	require.NoError(t, err)
	ctx, stop := context.WithTimeout(t.Context(), patience)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Error("runner", runner.Run(ctx)) })
	defer running.Wait()
	defer stop()

	for _, one := range []struct {
		fault map[string]string
		ends  store.SagaStatus
	}{
		{nil, store.SagaCompleted},
		{map[string]string{"confirm": "refused"}, store.SagaRolledBack},
		{map[string]string{"reserve": "panic"}, store.SagaRolledBack},
		{map[string]string{"confirm": "panic", "refund": "refused"}, store.SagaCompensationFailed},
		{map[string]string{"charge": "panic"}, store.SagaUnknown},
	} {
		key := dedup.Key{Scope: s.Secret("scope"), ID: s.Secret("key")}
		s.sold = key
		bought := purchase{Card: s.Secret("saga's data"), Fault: one.fault}
		_, err := checkout.Start(ctx, key, bought)
		require.NoError(t, err)
		found, err := checkout.Wait(ctx, key)
		require.NoError(t, err)
		require.Equal(t, one.ends, found.Status, found.Reason)
		s.Hear("reason of a saga", found.Reason)
		bought.Card = s.Secret("saga's data")
		_, err = checkout.Start(ctx, key, bought)
		require.ErrorIs(t, s.Error("Start", err), saga.ErrKeyReused)
	}
	_, err = checkout.Find(ctx, dedup.Key{Scope: s.Secret("scope"), ID: s.Secret("key")})
	require.ErrorIs(t, s.Error("Find", err), store.ErrNoSaga)
	_, err = checkout.Start(ctx, dedup.Key{Scope: s.Secret("scope"), ID: s.Secret("key") + "\n"}, purchase{})
	require.ErrorIs(t, s.Error("Start", err), dedup.ErrInvalidKey)
	_, err = checkout.Start(ctx, dedup.Key{Scope: s.Secret("scope"), ID: s.Secret("key")}, purchase{Card: s.Secret("saga's data") + "\xff\x00"})
	_ = s.Error("Start", err)
}
