package mongodb_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestHandler_ThatLosesItsConnectionInEveryRunIsCountedFromTheFourth(t *testing.T) {
	t.Parallel()
	for name, handle := range map[string]func(ctx context.Context, b bed) error{
		"returned":  func(ctx context.Context, b bed) error { return b.book(ctx, "fragile") },
		"flattened": func(ctx context.Context, b bed) error { return errors.New(b.book(ctx, "fragile").Error()) },
		"ignored":   func(ctx context.Context, b bed) error { _ = b.book(ctx, "fragile"); return nil },
		"published": func(ctx context.Context, b bed) error { return b.Append(ctx, store.Message{Topic: "fragile"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, runs := replicaSet.bed(t).on(replicaSet.options(t).SetDialer(&cutter{always: true})), 0
			deliver := b.deliverer(consumer.Config{}, func(ctx context.Context) error {
				runs++
				return handle(ctx, b)
			})
			for try := 0; deliver("1") != nil; try++ {
				require.Less(t, try, 10)
			}
			letters, err := b.Letters(t.Context(), billing.Name, 10)
			require.NoError(t, err)
			require.Len(t, letters, 1)
			require.Contains(t, letters[0].Reason, "lost its connection 6 times")
			require.GreaterOrEqual(t, runs, 6)
		})
	}
}

func TestSettlement_ThatLosesItsConnectionInEveryRunIsCountedFromTheFourth(t *testing.T) {
	t.Parallel()
	b, key := replicaSet.bed(t).on(replicaSet.options(t).SetDialer(&cutter{always: true})), dedup.Key{Scope: "acme", ID: "1"}
	lease, _, err := b.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key.Scope, key.ID), Key: key, Lease: time.Minute})
	require.NoError(t, err)
	for run := 1; run <= 4; run++ {
		err = b.SettleRecord(t.Context(), lease, store.Ending{}, func(ctx context.Context) error { return b.book(ctx, "fragile") })
		require.Equal(t, run == 4, b.Classify(err).Counted(), "run %d: %v", run, err)
	}
}

func TestHandler_WithoutAGuardAWriteThatLosesItsConnectionTakesEffectOnce(t *testing.T) {
	t.Parallel()
	for how, arrives := range map[string]bool{"repeated": true, "ignored": false} {
		t.Run(how, func(t *testing.T) {
			b := replicaSet.bed(t).on(replicaSet.options(t).SetDialer(&cutter{arrives: arrives}))
			b.succeedsUncounted(func(ctx context.Context) error {
				if b.book(ctx, "fragile") != nil && arrives {
					return b.book(ctx, "fragile")
				}
				return nil
			})
		})
	}
}

func TestGuard_AnIgnoredWriteThatFindsNoServerEndsTheRun(t *testing.T) {
	t.Parallel()
	line, runs := new(plug), 0
	b := replicaSet.bed(t).on(replicaSet.options(t).SetDialer(line))
	b.succeedsUncounted(func(ctx context.Context) error {
		if runs++; runs > 1 {
			return b.book(ctx, "fragile")
		}
		line.pull()
		for _, in := range []context.Context{t.Context(), ctx} { // another operation meets the cut first
			brief, cancel := context.WithTimeout(in, 300*time.Millisecond)
			require.Error(t, b.book(brief, "fragile"))
			cancel()
		}
		line.mu.Lock()
		defer line.mu.Unlock()
		line.pulled = false
		return nil
	})
}

func TestGuard_AnIgnoredMergeThatIsRefusedEndsTheRun(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	require.Contains(t, b.buries(consumer.Config{}, func(ctx context.Context) error {
		_, _ = b.db.Collection("books").Aggregate(ctx, []bson.M{{"$merge": "totals"}})
		return nil
	}), "aggregate has failed")
}

// The driver goes on with the second command, and returns only its error.
func TestGuard_NamesTheFirstFailureOfAnUnorderedBulkWrite(t *testing.T) {
	t.Parallel()
	b, twice := replicaSet.bed(t), mongo.NewInsertOneModel().SetDocument(bson.M{"_id": 1})
	reason := b.buries(consumer.Config{}, func(ctx context.Context) error {
		writes := []mongo.WriteModel{twice, twice, mongo.NewDeleteOneModel().SetFilter(bson.M{"_id": 2})}
		_, err := b.db.Collection("books").BulkWrite(ctx, writes, options.BulkWrite().SetOrdered(false))
		return err
	})
	require.Contains(t, reason, "11000")
	require.NotContains(t, reason, "not returned")
}

func TestGuard_RepeatedKillsCostNoAttempt(t *testing.T) {
	t.Parallel()
	b, runs := replicaSet.bed(t), 0
	b.succeedsUncounted(func(ctx context.Context) error {
		err := b.book(ctx, "fragile")
		if runs++; runs <= 3 {
			kill := bson.M{"killSessions": bson.A{mongo.SessionFromContext(ctx).ID()}}
			require.NoError(t, b.db.Client().Database("admin").RunCommand(t.Context(), kill).Err())
		}
		return err
	})
}

func TestHandler_ThatEndsItsSessionFreesItsClaimAndSparesItsNeighbour(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := on.bed(t).on(on.options(t))
		careless, ctx := b.take("careless")
		mongo.SessionFromContext(ctx).EndSession(ctx)
		neighbour, ctx := b.take("neighbour")
		require.ErrorIs(t, careless.Commit(t.Context()), store.ErrManagedTx)
		require.NoError(t, errors.Join(b.book(ctx, "one"), neighbour.Commit(t.Context())))

		careless, ctx = b.take("alone")
		mongo.SessionFromContext(ctx).EndSession(ctx)
		require.NoError(t, careless.Rollback(t.Context()))
		claim := claimOf(t, "acme", "alone")
		claim.Wait = 30 * time.Second
		unit, held, err := b.on(on.options(t)).Begin(t.Context(), claim)
		require.NoError(t, err)
		require.Nil(t, held)
		require.NoError(t, unit.Rollback(t.Context()))
	})
}

func TestStore_KeepsTheErrorOfADistinctCommand(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t).on(replicaSet.options(t).SetDialer(&cutter{word: "distinct"}).SetRetryReads(false))
	_, err := b.Deferrals(t.Context())
	require.True(t, mongo.IsNetworkError(err), "%v", err)
}
