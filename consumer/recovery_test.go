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
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func recovering(by consumer.Recovery) func(*consumer.LeasedConfig) {
	return func(config *consumer.LeasedConfig) { config.Recovery = by }
}

func TestRecovery_AnOwnerThatMayLiveIsWaitedFor(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
	b.die("1")
	b.store.Advance(-2 * time.Second)
	require.ErrorIs(t, b.nacked("1", b.charge), consumer.ErrBusy)
	b.store.Advance(2 * time.Second)
	b.acked("1", b.charge)
}

func TestRecovery_SafeToRepeatRunsAgainInsideItsWindow(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
	b.die("1")
	b.acked("1", b.charge)
	b.charged(2, "1") // the second one under the first one's key
	require.Equal(t, 1, b.record("1").Record.Generation)
}

func TestRecovery_SafeToRepeatParksAfterItsWindow(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
	b.die("1")
	b.store.Advance(59 * time.Minute)
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}

// It is not parallel: its recoveries are suspects, of which a process runs one at a time.
func TestRecovery_ProcessesThatKeepDyingAreCounted(t *testing.T) {
	b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
	b.die("1")
	for range 2 { // die again, as soon as the lease is taken over
		held := b.record("1")
		claim, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: "1"})
		require.NoError(t, err)
		_, err = b.store.Reclaim(t.Context(), store.RecordClaim{
			Claim: store.Claim{ID: claim, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}},
			Key:   dedup.Key{Scope: dedup.Global, ID: "1"}, Lease: time.Second,
		}, held.Record.LockVersion)
		require.NoError(t, err)
		b.store.Advance(time.Second)
	}
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}

func TestRecovery_ManualParksForAPerson(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.Manual()))
	b.die("1")
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
	unresolved, err := b.store.Unresolved(t.Context(), "billing", 0, 0, 10)
	require.NoError(t, err)
	require.Len(t, unresolved, 1)
	require.NoError(t, b.store.Resolve(t.Context(), store.Resolution{
		ClaimID: unresolved[0].ClaimID, Seen: unresolved[0].Record.LockVersion, Verb: store.ResolveReopened, Who: "ada", Why: "no charge at the provider",
	}, nil))
	b.acked("1", b.charge)
	b.charged(2, "1")
}

func TestRecovery_AbandonAcksAndNeverRunsAgain(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.Abandon()))
	b.die("1")
	b.acked("1", b.charge)
	b.acked("1", b.charge)
	b.charged(1)
	require.Empty(t, b.letters())
	require.Equal(t, []consumer.EventKind{consumer.EventReclaimed, consumer.EventAbandoned, consumer.EventAbandoned}, b.outcomes())
}

func TestRecovery_ReconcilerDecides(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		found   consumer.Finding
		err     error
		nacked  bool
		charges int
		paid    []string
		status  dedup.Status
		dead    dedup.Class
	}{
		"took effect: completed, not run": {found: consumer.TookEffect(store.Answer{}, "found ch_1"), charges: 1, status: dedup.Completed},
		"nothing happened: run":           {found: consumer.NothingHappened("no charge"), charges: 2, paid: []string{"1"}, status: dedup.Completed},
		"failed: a dead letter":           {found: consumer.FailedPermanently(store.Answer{}, "declined"), charges: 1, status: dedup.Failed, dead: dedup.ClassPermanent},
		"nothing known: asked again":      {nacked: true, charges: 1, status: dedup.Processing},
		"not reached: asked again":        {err: errDown, nacked: true, charges: 1, status: dedup.Processing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var asked []consumer.Pending
			b := setupLeased(t, recovering(consumer.Reconcile(consumer.ReconcilerFunc(
				func(ctx context.Context, pending consumer.Pending) (consumer.Finding, error) {
					asked = append(asked, pending)
					_, err := provider.Reference(ctx)
					require.NoError(t, err)
					return c.found, c.err
				}))))
			b.die("1")
			if c.nacked {
				require.ErrorIs(t, b.nacked("1", b.charge), consumer.ErrUnresolved)
				require.Equal(t, 2, b.record("1").Attempts, "the run that died, and the question")
				b.nacked("1", b.charge)
				b.acked("1", b.charge)
				b.dead(dedup.ClassIndeterminate)
				require.Len(t, asked, 3)
				return
			}
			b.acked("1", b.charge)
			b.charged(c.charges, c.paid...)
			require.Equal(t, c.status, b.record("1").Record.Status)
			require.Len(t, asked, 1)
			entries, err := b.store.Resolutions(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, entries, 1, "who found out, and why it is known")
			require.Equal(t, "1", asked[0].Key.ID)
			if c.dead != "" {
				b.dead(c.dead)
			}
		})
	}
}

func TestRecovery_AReconcilerThatKeepsCancellingItselfIsCounted(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.Reconcile(consumer.ReconcilerFunc(
		func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return consumer.Finding{}, context.Canceled
		}))))
	b.die("1")
	for range 5 + 2 { // uncounted, and the attempts that are left
		require.ErrorIs(t, b.nacked("1", b.charge), context.Canceled)
	}
	b.acked("1", b.charge)
	b.dead(dedup.ClassIndeterminate)
}

func TestRecovery_AnUnknownOutcomeAppliesItsVersionHoweverItEnds(t *testing.T) {
	t.Parallel()
	ask := consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
		return consumer.TookEffect(store.Answer{}, "found"), nil
	})
	for name, path := range map[string]consumer.Recovery{"reconciled": consumer.Reconcile(ask), "parked": consumer.Manual(), "abandoned": consumer.Abandon()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.Recovery, config.Version = path, func(msg *message.Message) (string, int64, error) {
					return "account", int64(msg.Metadata.Get("order_id")[0]), nil
				}
			})
			periodic, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{Ask: ask})
			require.NoError(t, err)
			reconcile := func() {
				b.store.Advance(time.Hour)
				_, err := periodic.Once(t.Context())
				require.NoError(t, err)
			}
			b.die("2")
			reconcile()
			b.acked("2", b.charge)
			b.acked("1", b.charge)
			b.charged(1)
			reconcile()
			require.Equal(t, dedup.Completed, b.record("2").Record.Status)
		})
	}
}

func TestRecovery_ANewGenerationNeedsAPolicyAndAKnownFailure(t *testing.T) {
	t.Parallel()
	declined := dedup.Permanent(errors.New("card declined"))
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.AfterFailure = consumer.RetryFailure })
	b.acked("1", func(*message.Message) ([]*message.Message, error) { return nil, declined })
	b.acked("1", b.charge)
	b.charged(1, "1")
	require.Equal(t, 2, b.record("1").Record.Generation)

	b.die("2")
	b.acked("2", b.charge)
	b.acked("2", b.charge)
	b.charged(2, "1")
	require.Equal(t, 1, b.record("2").Record.Generation, "nobody knows how the first one ended")
}

func TestRecovery_ExpiredRecordsFollowTheirPolicy(t *testing.T) {
	t.Parallel()
	for policy, charges := range map[dedup.ExpiredPolicy]int{dedup.RejectExpired: 1, dedup.NewGeneration: 2} {
		t.Run(string(policy), func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.Expired, config.Retention = policy, consumer.DefaultRetention
			})
			b.acked("1", b.charge)
			b.store.Advance(consumer.DefaultRetention)
			b.acked("1", b.charge)
			b.charged(charges, "1")
			if policy == dedup.RejectExpired {
				b.dead(dedup.ClassExpired)
			}
		})
	}
}

// A reconciliation finds what nobody delivers again.
func TestReconciliation_ResolvesRecordsAndBooksTheirEffects(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	known := map[string]consumer.Finding{
		"paid": consumer.TookEffect(store.Answer{Code: 200}, "found ch_1"), "declined": consumer.FailedPermanently(store.Answer{Code: 402}, "declined"),
		"nothing": consumer.NothingHappened("no charge"), "unknown": {},
	}
	for id := range known {
		_, err := b.ask(dedup.Global, id, errDown)
		require.ErrorIs(t, err, errDown)
	}
	all, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{
		Page: 1, Grace: time.Minute,
		Ask: consumer.ReconcilerFunc(func(ctx context.Context, pending consumer.Pending) (consumer.Finding, error) {
			if pending.Key.ID != "paid" {
				return known[pending.Key.ID], nil
			}
			return known["paid"], consumer.Settle(ctx, func(ctx context.Context) error {
				tx, err := memory.TxFrom(ctx)
				if err != nil {
					return err
				}
				return tx.Put("paid", "")
			})
		}),
	})
	require.NoError(t, err)
	resolved, err := all.Once(t.Context())
	require.NoError(t, err)
	require.Zero(t, resolved, "their owners may come again")
	b.store.Advance(2 * time.Minute)
	resolved, err = all.Once(t.Context())
	require.NoError(t, err)
	require.Equal(t, 3, resolved)
	b.charged(4, "paid")
	reply, err := b.ask(dedup.Global, "paid", nil)
	require.NoError(t, err)
	require.Equal(t, 200, reply.Answer.Code)
	_, err = b.ask(dedup.Global, "declined", nil)
	require.ErrorIs(t, err, consumer.ErrFailedBefore)
	_, err = b.ask(dedup.Global, "nothing", nil)
	require.NoError(t, err)
	b.charged(5, "paid")
	entries, err := b.store.Resolutions(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, entries, 3)

	_, err = consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{})
	require.ErrorContains(t, err, "Ask: missing")
	_, err = consumer.NewReconciliation(nil, consumer.ReconciliationConfig{})
	require.ErrorContains(t, err, "leased consumer: missing")
}
