package failover_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// settings are those of a consumer that tries again at once.
func settings(name string) consumer.Config {
	return consumer.Config{
		Name: name, Key: consumer.Metadata("order_id"), HandlerTimeout: 5 * time.Second,
		BusyHold: 10 * time.Millisecond, NackDelay: 10 * time.Millisecond, StoreRetries: -1,
	}
}

// gate is where the handlers of orders that are to stall wait. The zero gate has none.
type gate struct {
	reached sync.WaitGroup
	open    chan struct{}
	once    sync.Map // by order, for those that have been there
}

func (g *gate) pass(order string) {
	if _, been := g.once.LoadOrStore(order, true); !been && strings.HasPrefix(order, "stalled") {
		g.reached.Done()
		<-g.open
	}
}

// billing writes an invoice for each order, and an event that is named like it, in the transaction of its claim.
func billing(t *testing.T, st *postgres.Store, at *gate) message.HandlerFunc {
	t.Helper()
	made, err := consumer.New(st, settings("billing"))
	require.NoError(t, err)
	return made.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		order := msg.Metadata.Get("order_id")
		at.pass(order)
		if err := outbox.Append(msg.Context(), st, outbox.Message{Topic: "invoices", Payload: []byte(order)}); err != nil {
			return nil, err
		}
		return nil, write(msg.Context(), order)
	})
}

// payments writes one when a call to somebody else has ended.
func payments(t *testing.T, st *postgres.Store, at *gate) message.HandlerFunc {
	t.Helper()
	made, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: settings("payments"), Lease: 2 * time.Second, Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	return made.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		at.pass(msg.Metadata.Get("order_id"))
		return nil, consumer.Settle(msg.Context(), func(ctx context.Context) error { return write(ctx, msg.Metadata.Get("order_id")) })
	})
}
