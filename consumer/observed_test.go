package consumer_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestObserved_AMessageDoesNotRunAgainAfterTheSwitch(t *testing.T) {
	t.Parallel()
	for _, leased := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			st := memory.New()
			in := func(mode dedup.Mode) message.HandlerMiddleware {
				config := consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Mode: mode, BusyHold: -1}
				if leased {
					made, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
					require.NoError(t, err)
					return made.Middleware
				}
				made, err := consumer.New(st, config)
				require.NoError(t, err)
				return made.Middleware
			}
			observing, enforcing := in(dedup.Observe), in(dedup.Enforce)
			runs := func(by message.HandlerMiddleware, id string, age time.Duration) (ran bool) {
				_, err := by(func(*message.Message) ([]*message.Message, error) { ran = true; return nil, nil })(stampedAgo(id, age))
				require.NoError(t, err)
				return ran
			}
			require.True(t, runs(observing, "handled", 0))
			_, err := observing(func(*message.Message) ([]*message.Message, error) {
				_, err := enforcing(failing(nil))(stampedAgo("failed", 0))
				require.ErrorIs(t, err, consumer.ErrBusy)
				return nil, errTax
			})(stampedAgo("failed", 0))
			require.ErrorIs(t, err, errTax)

			time.Sleep(time.Hour)
			require.True(t, runs(observing, "late in the rollout", 0))
			require.False(t, runs(enforcing, "late in the rollout", 0))
			require.True(t, runs(enforcing, "failed", time.Hour))
			require.True(t, runs(enforcing, "waited", time.Hour))
			time.Sleep(time.Hour)
			require.False(t, runs(enforcing, "handled", 0), "its producer has sent it again")
			require.False(t, runs(in(dedup.Enforce), "late in the rollout", time.Hour))
		})
	}
}

func TestObserved_AMessageWithoutAUsableTimeIsComparedWhileItsClaimIsKept(t *testing.T) {
	t.Parallel()
	for _, sent := range []time.Time{{}, time.Unix(time.Now().UnixMilli(), 0)} {
		synctest.Test(t, func(t *testing.T) {
			b, runs := setup(t, nil), 0
			observing, err := consumer.New(b.memory, consumer.Config{Name: "billing", Key: consumer.MessageUUID(), Mode: dedup.Observe})
			require.NoError(t, err)
			enforcing, err := consumer.New(b.memory, consumer.Config{Name: "billing", Key: consumer.MessageUUID(), Retention: 24 * time.Hour})
			require.NoError(t, err)
			deliver := func(to *consumer.Consumer) int {
				require.NoError(t, client.Deliver(t.Context(), to, consumer.Delivery{Topic: "orders", ID: "1", Sent: sent}, func(context.Context) error { runs++; return nil }))
				return runs
			}
			deliver(observing)
			time.Sleep(24 * time.Hour)
			require.Equal(t, 1, deliver(enforcing))
			time.Sleep(10 * time.Minute)
			require.Equal(t, 2, deliver(enforcing), "its retention is over")
		})
	}
}

func TestObserve_AHandlersContextEndsOnlyAfterThatOfItsDelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(c *consumer.Config) { c.Mode = dedup.Observe })
		loop, stop := context.WithCancel(t.Context())
		var kept []context.Context
		for _, id := range []string{"1", "2"} {
			require.NoError(t, client.Deliver(loop, b, delivery(id, ""), func(ctx context.Context) error { kept = append(kept, ctx); return nil }))
		}
		time.Sleep(time.Hour)
		stop()
		time.Sleep(defaults.ShutdownGrace - time.Second)
		require.NoError(t, errors.Join(kept[0].Err(), kept[1].Err()))
		<-kept[0].Done()
		<-kept[1].Done()
	})
}

func TestObserved_ABatchLeavesSuchAMessageToComeAlone(t *testing.T) {
	t.Parallel()
	b := setup(t, passesThrough)
	observing, err := consumer.New(b.memory, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Mode: dedup.Observe})
	require.NoError(t, err)
	_, err = observing.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(stampedAgo("1", 0))
	require.NoError(t, err)

	acked, _ := b.together(b.Middleware(bill), stampedAgo("1", 0), stampedAgo("2", 0))
	require.Empty(t, acked)
	b.acked(stampedAgo("1", 0), bill)
	b.together(b.Middleware(bill), stampedAgo("2", 0), stampedAgo("3", 0))
	b.effects("2", "3")
}

func TestObserved_ACallWithItsTimeDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	st, runs := memory.New(), 0
	ctx, key := consumer.WithSent(t.Context(), time.Now()), dedup.Key{Scope: dedup.Global, ID: "1"}
	for _, mode := range []dedup.Mode{dedup.Observe, dedup.Enforce} {
		config := consumer.Config{Name: "billing", Key: consumer.NoMessages(), Mode: mode}
		billing, err := consumer.New(st, config)
		require.NoError(t, err)
		_, err = billing.Do(ctx, key, func(context.Context) error { runs++; return nil })
		require.NoError(t, err)

		config.Name = "paying"
		paying, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
		require.NoError(t, err)
		_, err = paying.Do(ctx, consumer.Request{Key: key}, func(context.Context) (store.Answer, error) { runs++; return store.Answer{}, nil })
		require.NoError(t, err)
		require.Equal(t, 2, runs, mode)
	}
}

func TestObserved_ClaimsOfAnotherKeyCountForNothing(t *testing.T) {
	t.Parallel()
	st, runs := memory.New(), 0
	for _, config := range []consumer.Config{
		{Name: "billing", Key: consumer.JSONFields("customer"), Mode: dedup.Observe},
		{Name: "billing", Key: consumer.JSONFields("order")},
	} {
		made, err := consumer.New(st, config)
		require.NoError(t, err)
		order := consumer.Delivery{Payload: []byte(`{"customer": 17, "order": 17}`)} // on a topic, the change would be refused
		require.NoError(t, client.Deliver(t.Context(), made, order, func(context.Context) error { runs++; return nil }))
	}
	require.Equal(t, 2, runs)
}
