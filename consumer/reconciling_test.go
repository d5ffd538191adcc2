package consumer_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// It is not parallel: its recoveries are suspects, of which a process runs one at a time.
func TestReconciling_AShutdownParksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		b := setupLeased(t, func(config *consumer.LeasedConfig) {
			config.MaxAttempts = 1
			config.Recovery = consumer.Reconcile(consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
				if calls++; calls > 1 {
					return consumer.TookEffect(store.Answer{}, "found ch_1"), nil
				}
				<-ctx.Done()
				return consumer.Finding{}, ctx.Err()
			}))
		})
		b.die("1")
		msg := order("1")
		ctx, cancel := context.WithCancel(t.Context())
		msg.SetContext(ctx)
		time.AfterFunc(time.Second, cancel)
		_, err := b.Middleware(b.charge)(msg)
		require.ErrorIs(t, err, consumer.ErrUnresolved)
		require.Equal(t, 1, b.record("1").Attempts, "the run that died")
		b.acked("1", b.charge)
		require.Empty(t, b.letters())
		require.Equal(t, dedup.Completed, b.record("1").Record.Status)
	})
}

// It is not parallel: its recoveries are suspects, of which a process runs one at a time.
func TestReconciling_AStoreThatIsAwayUsesUpNoAttempt(t *testing.T) {
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		config.MaxAttempts = 1
		config.Recovery = consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return consumer.TookEffect(store.Answer{}, "found ch_1"), nil
		}))
	})
	b.die("1")
	b.store.fail("Calls", store.ErrUnavailable)
	b.nacked("1", b.charge)
	b.acked("1", b.charge)
	b.charged(1)
	require.Empty(t, b.letters())
}

func TestReconciling_AQuestionThatPanicsIsNotAskedForEver(t *testing.T) {
	t.Parallel()
	asked := 0
	b := setupLeased(t, recovering(consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
		asked++
		panic("oops")
	}))))
	b.die("1")
	for range 3 {
		require.PanicsWithValue(t, "oops", func() { _, _ = b.Middleware(b.charge)(order("1")) })
	}
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
	require.Equal(t, 3, asked)
}

func TestReconciling_WhatBelongsToAFindingIsWrittenWithIt(t *testing.T) {
	t.Parallel()
	for name, found := range map[string]consumer.Finding{
		"effect":  consumer.TookEffect(store.Answer{}, "found ch_1"),
		"failure": consumer.FailedPermanently(store.Answer{}, "declined"),
	} {
		b := setupLeased(t, recovering(consumer.Reconcile(consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
			return found, consumer.Settle(ctx, func(ctx context.Context) error {
				tx, err := memory.TxFrom(ctx)
				if err != nil {
					return err
				}
				return tx.Put(name, "")
			})
		}))))
		b.die("1")
		b.acked("1", b.charge)
		b.charged(1, name)
	}
}

func TestReconciliation_ARecordThatPanicsLeavesTheOthersTheirTurn(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	for _, id := range []string{"poison", "1"} {
		_, err := b.ask(dedup.Global, id, errDown)
		require.ErrorIs(t, err, errDown)
	}
	b.store.Advance(time.Hour)
	all, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{
		Ask: consumer.ReconcilerFunc(func(_ context.Context, pending consumer.Pending) (consumer.Finding, error) {
			if pending.Key.ID == "poison" {
				panic("oops")
			}
			return consumer.TookEffect(store.Answer{}, "found ch_1"), nil
		}),
	})
	require.NoError(t, err)
	resolved, err := all.Once(t.Context())
	require.ErrorContains(t, err, "oops")
	require.Equal(t, 1, resolved)
}

func TestLeased_AKeyOfAnotherScopeIsQuarantined(t *testing.T) {
	t.Parallel()
	scope := "ada"
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		config.OwnerBound = true
		config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			return dedup.Key{Scope: scope, ID: msg.Metadata.Get("order_id")}, nil
		})
	})
	b.acked("1", b.charge)
	scope = "bob"
	b.acked("1", b.charge) // nothing would change if it came back
	b.charged(1, "1")
	b.dead(dedup.ClassKeyReused)
}

func TestNewReconciliation_NamesWhatNoStoreWouldTake(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	ask := consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) { return consumer.Finding{}, nil })
	for field, config := range map[string]consumer.ReconciliationConfig{
		"Page: -1": {Ask: ask, Page: -1}, "Page: 1001": {Ask: ask, Page: 1001}, "Who: 256": {Ask: ask, Who: strings.Repeat("x", 256)},
	} {
		_, err := consumer.NewReconciliation(b.Leased, config)
		require.ErrorContains(t, err, field)
	}
}
