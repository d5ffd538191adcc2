package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store/postgres"
)

// delivers starts "billing" without a service, gives it one order, and returns its warnings and refusals.
func (b *bed) delivers(config consumer.Config, leased bool, order string) string {
	b.t.Helper()
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b.t, err)
	var log lines
	config.Name, config.Logger = "billing", slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var loop consumer.Protector
	if leased {
		loop, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	} else {
		loop, err = consumer.New(st, config)
	}
	require.NoError(b.t, err)
	sent := consumer.Delivery{Topic: "orders", ID: order, Payload: fmt.Appendf(nil, `{"order_id":%q,"cents":1}`, order)}
	if err := client.Once(b.t.Context(), loop, sent, func(context.Context) error { return nil }); err != nil {
		require.Contains(b.t, log.String(), "consumer is refused", err)
	}
	return log.String()
}

func keyed(key consumer.Keyer) wiring { return configured(func(c *oncebox.Settings) { c.Key = key }) }

func TestDeliver_MovesIntoAServiceAndBackWithItsClaims(t *testing.T) {
	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(t, err)
	former := consumer.Config{Key: consumer.JSONFields("order_id"), Fingerprint: sameOrder}
	for _, leased := range []bool{false, true} {
		t.Run(fmt.Sprint("leased=", leased), func(t *testing.T) {
			b, handles := setup(t), billsOrders
			if leased {
				handles = func(s *oncebox.Service[pgx.Tx]) {
					oncebox.HandleLeased(s, "billing", "orders", consumer.Manual(), func(context.Context, OrderPlaced) (int, error) { return 0, nil },
						func(ctx context.Context, tx pgx.Tx, o OrderPlaced, _ int) error { return notePlaced(ctx, tx, o) })
				}
			}
			require.Empty(t, b.delivers(former, leased, "o1"))
			require.ErrorContains(t, b.refusalOf(handles), "Configure the Key and the Fingerprint that it had")
			require.ErrorContains(t, b.refusalOf(handles, keyed(consumer.JSONFields("cents"))), `was JSONFields("order_id"), and now is JSONFields("cents")`)
			s := b.deploy(handles, configured(func(c *oncebox.Settings) { c.Key, c.Fingerprint = former.Key, former.Fingerprint }))
			send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1})
			b.until("the new order is billed", func() bool { return len(b.book()) > 0 })
			s.await("billing duplicate", 1)
			require.NoError(t, s.stop())
			require.Len(t, b.book(), 1)
			require.Contains(t, b.book()[0], "o2")
			require.Empty(t, s.letters("billing"))
			require.NotContains(t, b.log.String(), "differs")
			require.Empty(t, b.delivers(former, leased, "o3"))
			require.Contains(t, b.delivers(former, !leased, "o4"), "NewLeased")
		})
	}
}

func TestDeliver_ThatHasOnlyObservedPassesItsClaimsToAService(t *testing.T) {
	b := setup(t)
	b.delivers(consumer.Config{Key: consumer.JSONFields("order_id"), Mode: dedup.Observe}, false, "o1")
	var known atomic.Bool
	s := b.deploy(billsOrders, keyed(consumer.JSONFields("order_id")), configured(func(c *oncebox.Settings) {
		c.Mode, c.OnEvent = dedup.Observe, func(_ context.Context, event consumer.Event) {
			known.CompareAndSwap(false, event.Verdict == dedup.Replay)
		}
	}))
	send(s, "orders", OrderPlaced{"o1", 1})
	b.until("the observing service has found the loop's claim", known.Load)
	require.ErrorContains(t, b.refusalOf(billsOrders), "in observe mode it differed: took its keys from a Key of its own")
	s.then(billsOrders, keyed(consumer.JSONFields("order_id")))
	require.NotContains(t, b.log.String(), "differs")
}

func TestDeliver_ReturnsFromAServiceWithOtherKeysToItsOwn(t *testing.T) {
	former := consumer.Config{Key: consumer.JSONFields("order_id")}
	for says, key := range map[string]consumer.Keyer{"was made from its types": nil, "was MessageUUID()": consumer.MessageUUID()} {
		t.Run(says, func(t *testing.T) {
			b := setup(t)
			b.delivers(former, false, "o1")
			s := b.deploy(b.accepted(billsOrders, keyed(key)))
			s = s.then(billsOrders, bills[OrderPaid]("OrderPaid"), keyed(key)) // the loop is history
			require.NoError(t, s.stop())
			require.Contains(t, b.delivers(consumer.Config{Key: consumer.JSONFields("cents")}, false, "o2"), says)
			require.Empty(t, b.delivers(former, false, "o3"), "a rollback")
		})
	}
}

func TestDeliver_WithAKeyFunctionBindsAServiceUntilItAccepts(t *testing.T) {
	b := setup(t)
	b.delivers(consumer.Config{Key: consumer.KeyOf(func(payload []byte, _ map[string]string) (string, error) {
		var o OrderPlaced
		err := json.Unmarshal(payload, &o)
		return o.OrderID, err
	})}, false, "o1")
	require.ErrorContains(t, b.refusalOf(billsOrders, keyed(consumer.JSONFields("order_id"))), "its key was KeyOf(func)")
	s := b.deploy(b.accepted(billsOrders, keyed(consumer.JSONFields("order_id"))))
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("billing duplicate", 1)
}
