package consumertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

type cartLeft struct {
	ID string `once:"key,nofingerprint"`
}

func remindInAnHour(ctx context.Context, _ *memory.Tx, cart cartLeft) error {
	return oncebox.Publish(ctx, "reminders", cart, func(m *outbox.Message) { m.Delay = time.Hour })
}

func TestBroker_RunsAServiceInSimulatedTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		broker := new(consumertest.Broker)
		s := oncebox.New(oncebox.On(memory.Backend{Store: memory.New()}), oncebox.Config{Broker: broker, NoSignals: true})
		oncebox.Handle(s, "reminding", "carts", remindInAnHour)
		stopped := make(chan error)
		go func() { stopped <- s.Run(t.Context()) }()
		t.Cleanup(func() { require.NoError(t, <-stopped) })

		cart := consumertest.Value(t, s, cartLeft{"c1"})
		broker.Send("carts", cart())
		broker.Send("carts", cart()) // a duplicate
		time.Sleep(59 * time.Minute)
		require.Empty(t, broker.Messages("reminders"))
		time.Sleep(2 * time.Minute)
		require.Len(t, broker.Messages("reminders"), 1)
	})
}

func TestBroker_DeliversBatchesFromAStartPointAndAcrossDeployments(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{0, 4} {
		synctest.Test(t, func(t *testing.T) {
			broker, st, began := new(consumertest.Broker), memory.New(), time.Now()
			for deployment := range 3 {
				s := oncebox.New(oncebox.On(memory.Backend{Store: st}), oncebox.Config{Broker: broker, NoSignals: true, Logger: slog.New(slog.DiscardHandler)})
				oncebox.HandleAll(s, "counting", "carts", func(_ context.Context, tx *memory.Tx, carts []cartLeft) (err error) {
					if carts[0].ID == "1-0" && time.Since(began) < time.Minute+2*time.Second {
						return errors.New("not yet")
					}
					for range carts {
						err = errors.Join(err, tx.Append("carts", "."))
					}
					return errors.Join(err, tx.Append("batches", "."))
				})
				s.Configure(func(set *oncebox.Settings) { set.StartNow, set.Concurrency = true, concurrency })
				for i := range 100 {
					broker.Send("carts", consumertest.Value(t, s, cartLeft{fmt.Sprint(deployment, "-", i)})())
				}
				ctx, stop := context.WithCancel(t.Context())
				time.AfterFunc(time.Minute, stop)
				require.NoError(t, s.Run(ctx))
			}
			carts, _ := st.Value("carts")
			require.Len(t, carts, 200, "the first 100 came before the start")
			batches, _ := st.Value("batches")
			require.Less(t, len(batches), 200)
		})
	}
}
