package ratelimit_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

type OrderPlaced struct {
	OrderID string `once:"key,order,nofingerprint"`
}

type paying = func(context.Context, OrderPlaced) (string, error)

// limited is the recipe of docs/payments.md.
func limited(pay paying) paying {
	limit := rate.NewLimiter(20, 1) // calls a second
	charge := func(ctx context.Context, o OrderPlaced) (string, error) {
		waiting, cancel := context.WithTimeout(ctx, 5*time.Second) // leaves most of HandlerTimeout to the call
		defer cancel()
		if err := limit.Wait(waiting); err != nil {
			return "", dedup.NotNow(dedup.NoEffect(err)) // uses no attempt, and leaves no unknown outcome
		}
		return pay(ctx, o)
	}
	return charge
}

// More orders run at once than can be paid in 5 s. With Manual and one attempt, any refusal that counted would make a letter.
func TestRecipe_KeepsTheLimitAndPaysEachOrderOnce(t *testing.T) {
	t.Parallel()
	const orders = 600
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		var mu sync.Mutex // guards the three below
		paid, bySecond, refused := make(map[string]int), make(map[int64]int), 0
		charge := limited(func(_ context.Context, o OrderPlaced) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			paid[o.OrderID]++
			bySecond[time.Now().Unix()]++
			if len(paid) == orders {
				stop()
			}
			return "paid", nil
		})
		counting := func(ctx context.Context, o OrderPlaced) (string, error) {
			receipt, err := charge(ctx, o)
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				refused++
			}
			return receipt, err
		}
		broker, st := new(consumertest.Broker), memory.New()
		s := oncebox.New(oncebox.On(memory.Backend{Store: st}), oncebox.Config{Broker: broker, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.DiscardHandler)})
		oncebox.HandleLeased(s, "paying", "orders", consumer.Manual(), counting, nil)
		s.Configure(func(c *oncebox.Settings) { c.Concurrency, c.MaxAttempts = 256, 1 })
		for i := range orders {
			broker.Send("orders", consumertest.Value(t, s, OrderPlaced{fmt.Sprint("o", i)})())
		}
		began := time.Now()
		require.NoError(t, s.Run(ctx))
		t.Log(time.Since(began), "with", refused, "refusals")

		require.Positive(t, refused)
		require.Len(t, paid, orders)
		for order, times := range paid {
			require.Equal(t, 1, times, order)
		}
		for _, calls := range bySecond {
			require.LessOrEqual(t, calls, 20)
		}
		letters, err := st.Letters(t.Context(), "paying", 1)
		require.NoError(t, err)
		require.Empty(t, letters)
	})
}
