package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

func TestRecovery_NeitherRunsNorBooksAfterALaterVersion(t *testing.T) {
	t.Parallel()
	finds := func(found consumer.Finding) consumer.Recovery {
		return consumer.Reconcile(consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
			return found, consumer.Settle(ctx, func(context.Context) error { t.Error("it is booked"); return nil })
		}))
	}
	for name, path := range map[string]consumer.Recovery{
		"repeated": consumer.SafeToRepeat(time.Hour), "manual": consumer.Manual(),
		"found": finds(consumer.TookEffect(store.Answer{}, "found")), "not found": finds(consumer.NothingHappened("not found")),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.Recovery, config.Version = path, func(msg *message.Message) (string, int64, error) {
					return "account", int64(msg.Metadata.Get("order_id")[0]), nil
				}
			})
			b.die("1")
			b.acked("2", b.charge)
			b.acked("1", b.charge)
			b.charged(2, "2")
			if name == "not found" {
				require.Empty(t, b.letters())
				require.Contains(t, b.outcomes(), consumer.EventStale)
				return
			}
			b.dead(dedup.ClassIndeterminate)
			require.Equal(t, parked.Superseded, b.record("1").Reason)
		})
	}
}

func TestLeased_IsNotBookedIfALaterVersionEndsDuringItsCall(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		config.Version = func(msg *message.Message) (string, int64, error) {
			return "account", int64(msg.Metadata.Get("order_id")[0]), nil
		}
	})
	b.store.overlaps = true
	b.acked("1", func(msg *message.Message) ([]*message.Message, error) {
		b.acked("2", b.charge)
		return nil, consumer.Settle(msg.Context(), func(context.Context) error { t.Error("it is booked"); return nil })
	})
	b.dead(dedup.ClassIndeterminate)
	require.Equal(t, parked.Superseded, b.record("1").Reason)
}

func TestRecovery_ASuccessThatIsNotBookedKeepsThatReason(t *testing.T) {
	t.Parallel()
	for _, path := range []consumer.Recovery{consumer.Manual(), consumer.SafeToRepeat(time.Hour)} {
		b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery, config.MaxAttempts = path, 2 })
		_ = b.nacked("1", func(msg *message.Message) ([]*message.Message, error) {
			return nil, consumer.Settle(msg.Context(), func(context.Context) error { return errors.New("no table") })
		})
		for range 2 { // the second is a duplicate
			b.acked("1", b.chargeThen(errors.New("status 500")))
			require.Contains(t, b.letters()[0].Reason, parked.Unbooked)
		}
		require.True(t, parked.IsUnbooked(b.record("1").Reason))
	}
}

func TestLeased_APermanentFailureIsAnAttempt(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	b.acked("1", b.chargeThen(dedup.Permanent(errors.New("declined"))))
	require.Equal(t, 1, b.letters()[0].Attempts)
}
