package service_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
)

func TestService_AHungHandlerFreesItsOrderingKey(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		broker             string
		concurrency, batch int
	}{{"NATS", 1, 1}, {"Postgres", 0, 10}} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			b, orders, billing := setup(t), own("orders"), own("billing")
			s := open(b, b.database(), b.config(brokers[row.broker](t)))
			var hung atomic.Bool
			hanging, release := context.WithCancel(t.Context())
			defer release()
			oncebox.Handle(s.Service, billing, orders, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
				err := notePlaced(ctx, tx, o)
				if o.OrderID == "o3" && !hung.Swap(true) {
					<-hanging.Done()
				}
				return err
			})
			s.Configure(func(c *oncebox.Settings) {
				c.Concurrency, c.Batch, c.HandlerTimeout, c.MaxAttempts = row.concurrency, row.batch, time.Second, 10
			})
			s.start()
			send(s, orders, OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1}, OrderPlaced{"o3", 1}, OrderPlaced{"o4", 1})
			b.until("all are booked", func() bool { return len(b.book()) == 4 })
			require.Contains(t, b.log.String(), "Handler hangs")
			release()
			require.NoError(t, s.stop())
			require.Equal(t, []string{"placed o1 1", "placed o2 1", "placed o3 1", "placed o4 1"}, b.book())
			require.Empty(t, s.letters(billing))
		})
	}
}
