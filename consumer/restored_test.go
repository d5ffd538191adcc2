package consumer_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// request calls Do for an order, with a function that has an effect and returns end.
func (b *leasedBed) request(id string, end error) error {
	_, err := b.Do(b.t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: id}}, func(context.Context) (store.Answer, error) {
		b.charges.Add(1)
		return store.Answer{}, end
	})
	return err
}

// distrust is an operator after a restore.
func (b *leasedBed) distrust(ahead time.Duration) {
	time.Sleep(time.Minute)
	order := restored
	order.For = ahead
	require.NoError(b.t, b.store.Distrust(b.t.Context(), order))
}

var findsNothing = consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
	return consumer.NothingHappened("no payment has this reference"), nil
})

func TestRestore_ARequestThatWasUnfinishedInTheBackupWaits(t *testing.T) {
	t.Parallel()
	for _, end := range []error{io.EOF, dedup.NoEffect(io.EOF), dedup.Permanent(io.EOF)} {
		synctest.Test(t, func(t *testing.T) {
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.Recovery, config.AfterFailure = consumer.SafeToRepeat(time.Hour), consumer.RetryFailure
			})
			require.ErrorIs(t, b.request("1", end), io.EOF)
			b.distrust(0)
			require.ErrorIs(t, b.request("1", nil), consumer.ErrUnresolved)
			require.NoError(t, b.request("new", nil))
			b.charged(2)
		})
	}
}

func TestRestore_ARequestOfUnknownAgeWaitsUntilItIsReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, nil)
		require.NoError(t, b.request("kept", nil))
		b.distrust(time.Hour)
		require.NoError(t, b.request("kept", nil))
		require.ErrorIs(t, b.request("lost", nil), consumer.ErrUnresolved)
		never, err := b.Forestall(t.Context(), dedup.Key{Scope: dedup.Global, ID: "undone"})
		require.NoError(t, err)
		require.False(t, never, "it may have taken effect")
		b.charged(1)

		open, err := b.store.Unresolved(t.Context(), "billing", 0, 0, 10)
		require.NoError(t, err)
		require.Len(t, open, 2)
		for _, one := range open {
			release := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Verb: store.ResolveReopened, Who: "ann", Why: "not paid"}
			require.NoError(t, b.store.Resolve(t.Context(), release, nil))
		}
		require.ErrorIs(t, b.request("lost", dedup.NoEffect(io.EOF)), io.EOF)
		require.NoError(t, b.request("lost", nil), "its retry needs no second release")
		b.distrust(time.Hour)
		require.ErrorIs(t, b.request("undone", nil), consumer.ErrUnresolved, "a release does not hold for the next restore")
		time.Sleep(time.Hour)
		require.NoError(t, b.request("new", nil))
	})
}

func TestRestore_FindingNothingCountsOnlyIfThereWasOneReference(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery = consumer.Reconcile(findsNothing) })
		require.NoError(t, b.request("kept", nil))
		b.distrust(time.Hour)
		require.NoError(t, b.request("new", nil))
		_, err := b.Middleware(b.charge)(stampedAgo("paid after a redrive", time.Minute))
		require.NoError(t, err)
		b.charged(2)
		b.dead(dedup.ClassIndeterminate)

		background, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{Ask: findsNothing})
		require.NoError(t, err)
		resolved, err := background.Once(t.Context())
		require.NoError(t, err)
		require.Zero(t, resolved)
	})
}

func TestRestore_FindingNothingDoesNotCountIfTheProviderKnowsTheKey(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery = consumer.Reconcile(findsNothing) })
	_, err := b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "1"}}, func(ctx context.Context) (store.Answer, error) {
		require.ErrorContains(t, call(ctx, provider.Mismatch), "knew the key")
		return store.Answer{}, io.EOF
	})
	require.ErrorIs(t, err, consumer.ErrUnresolved)
	require.ErrorIs(t, b.request("1", nil), consumer.ErrUnresolved)
}

func TestRestore_CoversAConsumerThatTheBackupLacks(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Recovery = consumer.SafeToRepeat(time.Hour) })
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now().Add(-time.Hour), false))
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now().Add(-3*time.Hour), false), "an earlier time changes nothing")
	for id, age := range map[string]time.Duration{"lost": 2 * time.Hour, "new": time.Minute} {
		msg := order(id)
		consumer.WithStamp(msg, time.Now().Add(-age), "kafka")
		_, err := b.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			require.Equal(t, "new", id)
			return b.charge(msg)
		})(msg)
		require.NoError(t, err)
	}
	require.EqualValues(t, 1, b.charges.Load())
	require.Len(t, b.letters(), 1)
	require.Contains(t, b.letters()[0].Reason, "a restore has lost")
}

func TestRestore_SaysThatAMessageIsOlderThanItsRetention(t *testing.T) {
	t.Parallel()
	for age, swept := range map[time.Duration]bool{time.Minute: false, 400 * 24 * time.Hour: true} {
		b := setupLeased(t, nil)
		require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(b.store), time.Now(), false))
		msg := order("1")
		consumer.WithStamp(msg, time.Now().Add(-age), "kafka")
		_, err := b.Middleware(b.charge)(msg)
		require.NoError(t, err)
		require.Equal(t, swept, strings.Contains(b.letters()[0].Reason, parked.Swept))
	}
}

func TestRestore_ARepeatThatHadNoEffectYetIsNotHeldAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, nil)
		require.NoError(t, servicestate.BeginRestore(t.Context(), roles.Of(b.store), time.Now().Add(-time.Hour), time.Now()))
		require.ErrorIs(t, b.request("refund", nil), consumer.ErrUnresolved)
		held, err := b.store.Unresolved(t.Context(), "billing", 0, 0, 10)
		require.NoError(t, err)
		repeat := store.Resolution{ClaimID: held[0].ClaimID, Seen: held[0].Record.LockVersion, Verb: store.ResolveRepeated, Who: "ann", Why: "the export has it"}
		require.NoError(t, b.store.Resolve(t.Context(), repeat, nil))

		require.ErrorIs(t, b.request("refund", dedup.NoEffect(io.EOF)), io.EOF, "its charge is still being booked")
		require.NoError(t, b.request("refund", nil))
	})
}
