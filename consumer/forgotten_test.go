package consumer_test

import (
	"context"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// forget lets billing's claims of before a day from now be forgotten.
func forget(t *testing.T, st *memory.Store, shadow bool) {
	t.Helper()
	st.Advance(consumer.DefaultRetention + 24*time.Hour)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: "billing", Retention: consumer.DefaultRetention, Shadow: shadow}, Stamp: now, Clock: now,
	}))
	for _, part := range []store.SweepPart{store.SweepClaims, store.SweepRecords} {
		_, err = st.Sweep(t.Context(), store.SweepOrder{Part: part, Rows: 100, Outage: 100 * 24 * time.Hour})
		require.NoError(t, err)
	}
}

// stampedAgo is an order that its broker stamped so long ago.
func stampedAgo(id string, age time.Duration) *message.Message {
	msg := order(id)
	consumer.WithStamp(msg, time.Now().Add(-age), "kafka")
	return msg
}

const old = 5 * 24 * time.Hour

func TestForgotten_MessageThatMayHaveBeenHandledIsKeptAsADeadLetter(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.acked(stampedAgo("1", old), bill)
	b.effects("1")
	forget(t, b.memory, false)
	b.acked(stampedAgo("1", old), failing(nil))
	letter := b.dead(dedup.ClassExpired)
	require.NotZero(t, letter.ClaimID)
	b.acked(order("2"), bill)
	b.acked(stampedAgo("3", -25*time.Hour), bill) // the store's clock has moved on
	b.effects("1", "2", "3")
	require.Len(t, b.letters(), 1, "what has no stamp, or is younger, is new")
}

func TestForgotten_PolicyMayLetTheHandlerRun(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.Expired = dedup.NewGeneration })
	forget(t, b.memory, false)
	b.acked(stampedAgo("1", old), bill)
	b.effects("1")
}

func TestForgotten_ObservingBlocksNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.Mode = dedup.Observe })
	b.acked(order("0"), bill)
	forget(t, b.memory, true)
	b.acked(stampedAgo("1", old), bill)
	b.effects("0", "1")
	require.Equal(t, dedup.Expired, b.events[len(b.events)-2].Verdict)
	require.Equal(t, consumer.EventClaimed, b.events[len(b.events)-1].Kind)
}

func TestForgotten_EffectOutsideIsParkedUnlessSomebodyCanBeAsked(t *testing.T) {
	t.Parallel()
	ask := consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
		return consumer.TookEffect(store.Answer{}, "found ch_1"), nil
	}))
	booking := consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
		return consumer.TookEffect(store.Answer{}, "found ch_1"), consumer.Settle(ctx, func(context.Context) error {
			t.Error("the payment is booked a second time")
			return nil
		})
	})
	for name, c := range map[string]struct {
		recovery consumer.Recovery
		status   dedup.Status
	}{
		"reconcile and book": {consumer.Reconcile(booking), dedup.Failed},
		"manual":             {consumer.Manual(), dedup.Failed},
		"safe to repeat":     {consumer.SafeToRepeat(24 * time.Hour), dedup.Failed},
		"reconcile":          {ask, dedup.Completed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery = c.recovery })
			b.acked("0", b.charge)
			forget(t, b.store.Store, false)
			_, err := b.Middleware(b.charge)(stampedAgo("1", old))
			require.NoError(t, err)
			b.charged(1, "0")
			require.Equal(t, c.status, b.record("1").Record.Status)
			if c.status == dedup.Failed {
				require.Equal(t, dedup.ClassIndeterminate, b.record("1").Record.Failure)
				b.dead(dedup.ClassIndeterminate)
				background, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{Ask: booking, Grace: time.Nanosecond})
				require.NoError(t, err)
				resolved, err := background.Once(t.Context())
				require.NoError(t, err)
				require.Zero(t, resolved)
			}
		})
	}
}

// That it may run was found out then. A stamp of its metadata does not change with the new delivery.
func TestForgotten_MessageThatWasRedrivenRuns(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) {
		config.Stamp = func(*message.Message) time.Time { return time.Now().Add(-old) }
	})
	b.acked(order("0"), bill)
	forget(t, b.memory, false)
	b.acked(order("1"), bill)
	letter := b.dead(dedup.ClassExpired)
	again, err := store.RedriveOrder{Topic: "orders"}.Message(letter, time.Hour)
	require.NoError(t, err)
	msg := message.NewMessage(again.ID, again.Payload)
	msg.Metadata = again.Headers
	b.acked(msg, bill)
	b.effects("0", "1")
}
