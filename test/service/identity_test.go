package service_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rehearsal"
)

func TestHandle_LooksUpTheTypeOfAMessageOnce(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*oncebox.Settings){
		"singly":           func(*oncebox.Settings) {},
		"without deferral": func(c *oncebox.Settings) { c.NoDefer = true },
		"batches":          func(c *oncebox.Settings) { c.Batch = 10 },
		"lanes":            func(c *oncebox.Settings) { c.Concurrency = 2 },
		"with middleware": func(c *oncebox.Settings) {
			c.Middleware = []message.HandlerMiddleware{func(next message.HandlerFunc) message.HandlerFunc { return next }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := setup(t).shop()
			var lookups atomic.Int64
			oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, c cart) error { return write(ctx, tx, c.ID) })
			s.Configure(change)
			s.Configure(func(c *oncebox.Settings) { c.TypeOf = func(*message.Message) string { lookups.Add(1); return "cart" } })
			s.start()
			all := make([]cart, 6)
			for i := range all {
				all[i] = cart{fmt.Sprint(i), "a", int64(i + 1), []string{"x"}}
			}
			insertAll(s.bed, all)
			s.await("billing claimed", len(all))
			require.EqualValues(t, len(all), lookups.Load())
		})
	}
}

func TestHandle_GetsTheTypeThatItsMiddlewareNames(t *testing.T) {
	s := setup(t).shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	oncebox.Handle(s.Service, "billing", "orders", notePaid)
	s.Configure(func(c *oncebox.Settings) {
		c.Middleware = []message.HandlerMiddleware{func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				msg.Metadata.Set("name", "OrderPaid")
				return next(msg)
			}
		}}
	})
	s.start()
	s.insert(`{"name": "OrderPlaced"}`, `{"order_id": "o1", "cents": 5}`)
	s.await("billing claimed", 1)
	require.Equal(t, []string{"paid o1 5"}, s.book())
}

func TestWiring_FunctionsThatATestReplacesCount(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replace func(*consumer.Config)
		second  consumer.EventKind // the outcome of a message with the key of the first, and another amount
	}{
		"none":           {func(*consumer.Config) {}, consumer.EventDead},
		"no fingerprint": {func(c *consumer.Config) { c.Fingerprint = nil }, consumer.EventDuplicate},
		"fingerprint": {func(c *consumer.Config) {
			c.Fingerprint = func(*message.Message) (dedup.Fingerprint, error) { return dedup.Fingerprint{}, nil }
		}, consumer.EventDuplicate},
		"wants": {func(c *consumer.Config) { c.Wants = func(*message.Message) bool { return false } }, consumer.EventIgnored},
		"version": {func(c *consumer.Config) {
			c.Version = func(*message.Message) (string, int64, error) { return "", 0, errWrongVersion }
			c.Fingerprint = nil
		}, consumer.EventDead},
	} {
		t.Run(name, func(t *testing.T) {
			s := setup(t).shop()
			oncebox.Handle(s.Service, "billing", "orders", notePlaced)
			wired, err := rehearsal.ConsumerOf(s, "billing")
			require.NoError(t, err)
			var last consumer.EventKind
			wired.Config.OnEvent = func(_ context.Context, event consumer.Event) { last = event.Kind }
			c.replace(&wired.Config.Config)
			billing, err := consumer.New(s.Store(), wired.Config.Config)
			require.NoError(t, err)
			for cents := range int64(2) {
				msg, err := s.Encode(OrderPlaced{"o1", cents + 1})
				require.NoError(t, err)
				_, err = billing.Middleware(wired.Handler)(msg)
				require.NoError(t, err)
			}
			require.Equal(t, c.second, last)
		})
	}
}

var errWrongVersion = errors.New("no version")
