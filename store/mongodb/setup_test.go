package mongodb_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func warnings() (*slog.Logger, *bytes.Buffer) {
	logged := new(bytes.Buffer)
	return slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelWarn})), logged
}

func TestPrepare_MakesWhatIsMissingAndCheckNamesIt(t *testing.T) {
	t.Parallel()
	logger, logged := warnings()
	b, ctx := bedIn(t, replicaSet.database(t), mongodb.Config{Logger: logger}), t.Context()
	repair := func() {
		require.NoError(t, b.Prepare(ctx))
		require.NoError(t, errors.Join(b.Check(ctx, store.UseReader), b.Probe(ctx)))
	}
	require.NoError(t, b.db.Collection("oncebox_stale").Drop(ctx))
	require.ErrorIs(t, b.Check(ctx, store.UseService), store.ErrNoTables)
	repair()
	require.Empty(t, logged.String())

	for _, name := range []string{"oncebox_buckets", "oncebox_claims"} {
		require.NoError(t, b.db.Collection(name).Drop(ctx))
		_, _, first := open(t, b.db, mongodb.Config{}).Begin(ctx, claimOf(t, "acme", "1"))
		for _, err := range []error{first, b.Check(ctx, store.UseService), b.Probe(ctx)} {
			require.ErrorIs(t, err, store.ErrNoTables)
			require.ErrorContains(t, err, name)
		}
		require.ErrorContains(t, b.Prepare(ctx), "has lost "+name)
		require.ErrorIs(t, b.Probe(ctx), store.ErrNoTables)
		require.NoError(t, b.db.CreateCollection(ctx, name))
		repair()
	}

	_, err := b.db.Collection("oncebox_buckets").DeleteOne(ctx, bson.M{"_id": 3})
	require.NoError(t, err)
	_, err = b.Lease(ctx, store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute})
	require.ErrorIs(t, err, store.ErrNoTables)
	require.ErrorIs(t, b.Check(ctx, store.UseRelay), store.ErrNoTables)
	repair()

	require.NoError(t, b.db.Collection("oncebox_outbox").Indexes().DropAll(ctx))
	require.ErrorContains(t, b.Check(ctx, store.UseReader), "indexes of oncebox_outbox")
	require.NoError(t, b.Check(ctx, store.UseService))
	require.Contains(t, logged.String(), "indexes of oncebox_outbox")
	repair()
	b.commit("a")
	require.Equal(t, []string{"a"}, b.relay(1).drain(0))
}

func TestStore_RefusesOnlyTheStrictStableAPI(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := on.bed(t)
		with := func(strict bool) bed {
			return b.on(on.options(t).SetServerAPIOptions(options.ServerAPI(options.ServerAPIVersion1).SetStrict(strict)))
		}
		require.NoError(t, with(false).Check(t.Context(), store.UseService))
		strict := with(true)
		for _, err := range []error{strict.Prepare(t.Context()), strict.Check(t.Context(), store.UseService)} {
			require.ErrorContains(t, err, "strict Stable API")
			require.NotErrorIs(t, err, store.ErrUnavailable)
		}
		_, err := strict.Overview(t.Context())
		require.ErrorContains(t, err, "strict Stable API")
	})
}

func TestStore_NamesAnUnsafeClientOnce(t *testing.T) {
	t.Parallel()
	name := replicaSet.database(t).Name()
	// A replica set is behind no load balancer, so only the Guard sees that option.
	balanced := func(with *options.ClientOptions) *options.ClientOptions {
		return mongodb.Guard(with.SetLoadBalanced(true)).SetLoadBalanced(false)
	}
	unlimited := balanced(replicaSet.options(t))
	require.Equal(t, new(uint64(0)), unlimited.MaxPoolSize)
	for says, with := range map[string]*options.ClientOptions{
		"max_pool_size=8": balanced(replicaSet.options(t).SetMaxPoolSize(8)), "": unlimited,
	} {
		logger, logged := warnings()
		st := open(t, connect(t, with).Database(name), mongodb.Config{Logger: logger})
		require.NoError(t, errors.Join(st.Check(t.Context(), store.UseService), st.Prepare(t.Context())))
		require.Contains(t, logged.String(), says)
		require.Equal(t, min(len(says), 1), strings.Count(logged.String(), "\n"))
	}
}

func TestStore_RefusesAClientWithoutAGuard(t *testing.T) {
	t.Parallel()
	st := open(t, connect(t, replicaSet.options(t)).Database(replicaSet.database(t).Name()), mongodb.Config{})
	_, _, begun := st.Begin(t.Context(), claimOf(t, "acme", "1"))
	for _, err := range []error{begun, st.Check(t.Context(), store.UseService), st.Prepare(t.Context())} {
		require.ErrorContains(t, err, "mongodb.Guard")
	}
}

func TestPrepare_GivesOnlyANewDatabaseANamespace(t *testing.T) {
	t.Parallel()
	namespaceOf := func(db *mongo.Database, id string) string {
		st, key := open(t, db, mongodb.Config{}), dedup.Key{Scope: "acme", ID: id}
		require.NoError(t, st.Prepare(t.Context()))
		lease, _, err := st.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key.Scope, key.ID), Key: key, Lease: time.Minute})
		require.NoError(t, err)
		return lease.Namespace
	}
	first, second := replicaSet.unprepared(t), replicaSet.unprepared(t)
	require.NotEqual(t, namespaceOf(first, "1"), namespaceOf(second, "1"))
	require.Equal(t, namespaceOf(first, "2"), namespaceOf(first, "3"))
	_, err := first.Collection("oncebox_meta").UpdateByID(t.Context(), "layout", bson.M{"$unset": bson.M{"namespace": ""}})
	require.NoError(t, err)
	require.Empty(t, namespaceOf(first, "4"))
}

func TestGuard_KeepsTheWarningOfAHandlerThatIgnoresItsContext(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	logger, logged := warnings()
	require.NoError(t, b.deliverer(consumer.Config{Logger: logger}, func(context.Context) error { return b.book(t.Context(), "aside") })("1"))
	require.Contains(t, logged.String(), "outside of its claim")
}

func TestSaga_IsRefusedInTheTransactionOfAnotherClient(t *testing.T) {
	t.Parallel()
	b, key := replicaSet.bed(t), dedup.Key{Scope: "acme", ID: "1"}
	shipment, err := saga.New(b.Store, saga.Definition[int]{Name: "shipment", Steps: []saga.Step[int]{
		{Name: "pack", Do: saga.Local(func(context.Context, *int) error { return nil })},
	}})
	require.NoError(t, err)
	require.NoError(t, b.on(replicaSet.options(t)).inOwnTransaction(t.Context(), func(ctx context.Context) error {
		_, started := shipment.Start(ctx, key, 0)
		_, changed := b.ChangeSaga(ctx, store.SagaLock{}, nil)
		for _, err := range []error{started, changed, b.Append(ctx, store.Message{Topic: "t"})} {
			require.ErrorIs(t, err, store.ErrNoTx)
			require.ErrorContains(t, err, "another MongoDB client")
		}
		instance, err := shipment.Start(mongodb.Outside(ctx), key, 0)
		require.False(t, instance.Joined)
		return err
	}))
}
