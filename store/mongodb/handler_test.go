package mongodb_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// deliverer returns a function that delivers the message of a key to the handler. Three failures make a dead letter.
func (b bed) deliverer(config consumer.Config, handle func(ctx context.Context) error) func(key string) error {
	config.Name, config.Key, config.MaxAttempts, config.NackDelay = billing.Name, consumer.Metadata("key"), 3, -1
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	c, err := consumer.New(b.Store, config)
	require.NoError(b.t, err)
	handler := c.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg.Context()) })
	return func(key string) error {
		msg := message.NewMessageWithContext(b.t.Context(), key, nil)
		msg.Metadata.Set("key", key)
		_, err := handler(msg)
		return err
	}
}

// buries expects that a handler's message is a dead letter after three deliveries, and has had no effect. It returns the reason.
func (b bed) buries(config consumer.Config, handle func(ctx context.Context) error) string {
	deliver := b.deliverer(config, handle)
	require.Error(b.t, deliver("1"))
	require.Error(b.t, deliver("1"))
	require.NoError(b.t, deliver("1"))
	require.Empty(b.t, b.books())
	letters, err := b.Letters(b.t.Context(), billing.Name, 10)
	require.NoError(b.t, err)
	require.Len(b.t, letters, 1)
	return letters[0].Reason
}

func (b bed) inOwnTransaction(ctx context.Context, run func(ctx context.Context) error) error {
	return b.db.Client().UseSession(ctx, func(ctx context.Context) error {
		_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (any, error) { return nil, run(ctx) })
		return err
	})
}

// on returns a store in the same database, through a client of its own.
func (b bed) on(with *options.ClientOptions) bed {
	return bedIn(b.t, connect(b.t, mongodb.Guard(with)).Database(b.db.Name()), mongodb.Config{})
}

func TestHandler_ItsOwnFaultsAreCountedAndHaveNoEffect(t *testing.T) {
	session := mongo.SessionFromContext
	onBoth(t, func(t *testing.T, on *servers) {
		for name, one := range map[string]struct {
			handle func(ctx context.Context, b bed) error
			says   string
		}{
			"it ignores a duplicate key": {func(ctx context.Context, b bed) error { b.abort(ctx); return nil }, "aborted"},
			"it goes on after one":       {func(ctx context.Context, b bed) error { b.abort(ctx); return b.book(ctx, "then") }, "aborted"},
			"it publishes after one": {func(ctx context.Context, b bed) error {
				b.abort(ctx)
				return b.Append(ctx, store.Message{Topic: "t"})
			}, "aborted"},
			"it commits": {func(ctx context.Context, b bed) error {
				return errors.Join(b.book(ctx, "before"), session(ctx).CommitTransaction(ctx))
			}, "managed"},
			"it aborts, and writes on": {func(ctx context.Context, b bed) error {
				_ = errors.Join(session(ctx).AbortTransaction(ctx), b.book(ctx, "after"))
				return nil
			}, "managed"},
			"it starts afresh": {func(ctx context.Context, b bed) error {
				own := session(ctx)
				_ = errors.Join(own.AbortTransaction(ctx), own.StartTransaction(), b.book(ctx, "after"))
				return nil
			}, "managed"},
			"it commits, and starts afresh": {func(ctx context.Context, b bed) error {
				own := session(ctx)
				return errors.Join(b.book(ctx, "before"), own.CommitTransaction(ctx), own.StartTransaction())
			}, "managed"},
			"it aborts, and lets the driver start afresh": {func(ctx context.Context, b bed) error {
				own := session(ctx)
				_ = own.AbortTransaction(ctx)
				_, err := own.WithTransaction(ctx, func(ctx context.Context) (any, error) { return nil, b.book(ctx, "after") })
				return err
			}, "session of its own"},
			"it merges in a session of its own": {func(ctx context.Context, b bed) error {
				return b.db.Client().UseSession(ctx, func(ctx context.Context) error {
					_, err := b.db.Aggregate(ctx, []bson.M{{"$documents": []entry{{"zenith", "merged"}}}, {"$merge": "books"}})
					return err
				})
			}, "session of its own"},
			"its query needs too much memory": {func(ctx context.Context, b bed) error {
				_, err := b.db.Collection("oncebox_meta").Aggregate(ctx, []bson.M{{"$project": bson.M{"all": bson.M{"$range": bson.A{0, 1 << 30}}}}})
				return err
			}, "ExceededMemoryLimit"},
			"it has a transaction of its own": {func(ctx context.Context, b bed) error {
				return b.inOwnTransaction(ctx, func(ctx context.Context) error { return b.book(ctx, "own") })
			}, "session of its own"},
			"it ignores that this fails": {func(ctx context.Context, b bed) error {
				_ = b.db.Client().UseSession(ctx, func(ctx context.Context) error { return b.book(ctx, "own") })
				return nil
			}, "session of its own"},
		} {
			t.Run(name, func(t *testing.T) {
				b := on.bed(t)
				require.Contains(t, b.buries(consumer.Config{}, func(ctx context.Context) error { return one.handle(ctx, b) }), one.says)
			})
		}
	})
}

func TestHandler_AQueryThatOutlastsItsTimeoutIsCounted(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	_, err := b.db.Collection("slow").InsertOne(t.Context(), bson.M{})
	require.NoError(t, err)
	outlasted := 0 // queries that the server has had
	deliver := b.deliverer(consumer.Config{HandlerTimeout: 200 * time.Millisecond}, func(ctx context.Context) error {
		err := b.db.Collection("slow").FindOne(ctx, bson.M{"$where": "sleep(60000) || true"}).Err()
		if said := fmt.Sprint(err); strings.Contains(said, "MaxTimeMSExpired") || strings.Contains(said, "waiting for server response") {
			outlasted++
		}
		return err
	})
	require.Error(t, deliver("1"))
	require.Error(t, deliver("1"))
	// A busy server takes more than three: a delivery that times out before it has a connection is not counted, and
	// none is buried while the server still holds the claim of the last one.
	require.Eventually(t, func() bool { return deliver("1") == nil }, 40*time.Second, time.Millisecond)
	letters, err := b.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Regexp(t, "handler timeout|MaxTimeMSExpired", letters[0].Reason, "the server has the deadline too, and may be first")
	require.Positive(t, outlasted)
	require.GreaterOrEqual(t, letters[0].Attempts, max(3, outlasted), "each of them is counted")
	require.Empty(t, b.books())
}

func TestHandler_IsNotRepeatedAfterAWriteThatCouldNotBeStopped(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	for key, result := range map[string]error{"1": nil, "2": errors.New("it fails too")} {
		require.NoError(t, b.deliverer(consumer.Config{}, func(ctx context.Context) error {
			return errors.Join(b.inOwnTransaction(context.WithoutCancel(ctx), func(ctx context.Context) error { return b.book(ctx, key) }), result)
		})(key))
	}
	require.ElementsMatch(t, []string{"1", "2"}, b.books())
	letters, err := b.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, err)
	require.Len(t, letters, 2)
	for _, one := range letters {
		require.Contains(t, one.Reason, "may have committed")
	}
}

func TestHandler_ACommitThatTheClusterRefusesIsCounted(t *testing.T) {
	t.Parallel()
	b := cluster.bed(t)
	require.Contains(t, b.buries(consumer.Config{}, func(ctx context.Context) error {
		_, err := b.db.Collection("new").InsertOne(ctx, bson.M{})
		return errors.Join(err, b.book(ctx, "on the second shard"))
	}), "OperationNotSupportedInTransaction")
}

func TestHandler_AnIgnoredErrorOnOneOfTwoShardsIsNoOutage(t *testing.T) {
	t.Parallel()
	b, runs := cluster.bed(t), 0
	b.buries(consumer.Config{}, func(ctx context.Context) error {
		runs++
		twice := bson.M{"_id": bson.NewObjectID(), "tenant": "acme"}
		_, _ = b.db.Collection("books").InsertMany(ctx, []any{twice, twice})
		return b.book(ctx, "on the second shard")
	})
	require.Equal(t, 3, runs)
}

func TestHandler_ALateWriteDoesNotDisturbAnotherTransaction(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t).on(replicaSet.options(t))
	first, late := b.take("1")
	require.NoError(t, first.Commit(t.Context()))
	late = mongo.NewSessionContext(t.Context(), mongo.SessionFromContext(late)) // as when the driver has looked it up
	second, ctx := b.take("2")
	require.ErrorContains(t, b.book(late, "late"), "ended session")
	require.NoError(t, errors.Join(b.book(ctx, "two"), second.Commit(t.Context())))
	require.Equal(t, []string{"two"}, b.books())
}

func TestConflicts_ThatNeverEndAreCounted(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	count := func(ctx context.Context) error {
		_, err := b.db.Collection("counts").UpdateOne(ctx, bson.M{"_id": 1}, bson.M{"$inc": bson.M{"n": 1}}, options.UpdateOne().SetUpsert(true))
		return err
	}
	require.NoError(t, count(t.Context()))
	b.buries(consumer.Config{HandlerTimeout: 2 * time.Second}, func(ctx context.Context) error {
		return errors.Join(count(mongodb.Outside(ctx)), count(ctx))
	})
}

func TestHandler_CanWriteOutsideOnPurpose(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	unit, ctx := b.take("1")
	require.NoError(t, errors.Join(b.book(ctx, "inside"), b.book(mongodb.Outside(ctx), "outside"), b.book(ctx, "inside")))
	require.NoError(t, unit.Rollback(t.Context()))
	require.Equal(t, []string{"outside"}, b.books())
}

func TestBatch_AHandlerNeitherCommitsItsNeighboursNorWritesInTheirTurn(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := on.bed(t)
		claims := []store.Claim{claimOf(t, "acme", "1"), claimOf(t, "acme", "2"), claimOf(t, "zenith", "3")}
		batch, _, err := b.BeginBatch(t.Context(), claims)
		require.NoError(t, err)
		first, second := batch.Context(t.Context(), 0), batch.Context(t.Context(), 1)
		_, err = batch.Done(0)
		require.NoError(t, err)
		require.ErrorContains(t, b.book(context.WithoutCancel(first), "late"), "ended session")
		require.NoError(t, b.book(second, "two"))
		require.NoError(t, mongo.SessionFromContext(second).CommitTransaction(second))
		require.ErrorIs(t, batch.Commit(t.Context()), store.ErrManagedTx)

		require.Empty(t, b.books())
		batch, held, err := b.BeginBatch(t.Context(), claims)
		require.NoError(t, err)
		require.Equal(t, make([]*store.Held, len(claims)), held)
		require.NoError(t, batch.Rollback(t.Context()))
	})
}

func TestConflicts_AreRepeatedAndNotCounted(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		const workers, each = 6, 5
		b, account := on.bed(t), bson.M{"_id": "hot", "tenant": "acme"}
		var runs atomic.Int64
		held, release := b.take("holder")
		_, err := b.db.Collection("books").InsertOne(release, account)
		require.NoError(t, err)
		deliver := b.deliverer(consumer.Config{}, func(ctx context.Context) error {
			if runs.Add(1) == 10*workers { // far more than MaxAttempts and StoreRetries allow
				assert.NoError(t, held.Commit(t.Context()))
			}
			_, err := b.db.Collection("books").UpdateOne(ctx, account, bson.M{"$inc": bson.M{"count": 1}}, options.UpdateOne().SetUpsert(true))
			if err != nil && runs.Load()%2 == 0 {
				return errors.New("its error is flattened")
			}
			return err
		})
		var team sync.WaitGroup
		for worker := range workers {
			team.Go(func() {
				for i := range each {
					assert.NoError(t, deliver(fmt.Sprint(worker, "-", i)))
				}
			})
		}
		team.Wait()
		var found struct{ Count int }
		require.NoError(t, b.db.Collection("books").FindOne(t.Context(), account).Decode(&found))
		require.Equal(t, workers*each, found.Count)
	})
}

func TestConflicts_AreNotHiddenByWhatFailsAfterThem(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		guarded, account := on.bed(t), bson.M{"_id": "hot", "tenant": "acme"}
		rival, held := guarded.take("rival")
		defer rival.Rollback(t.Context())
		_, err := guarded.db.Collection("books").InsertOne(held, account)
		require.NoError(t, err)
		for name, b := range map[string]bed{"the rival's client": guarded, "another": guarded.on(on.options(t))} {
			shipment, err := saga.New(b.Store, saga.Definition[int]{Name: "shipment", Steps: []saga.Step[int]{
				{Name: "pack", Do: saga.Local(func(context.Context, *int) error { return nil })},
			}})
			require.NoError(t, err)
			key := dedup.Key{Scope: "acme", ID: name}
			lease, _, err := b.Take(t.Context(), store.RecordClaim{Claim: claimOf(t, key.Scope, key.ID), Key: key, Lease: time.Minute})
			require.NoError(t, err)
			err = b.SettleRecord(t.Context(), lease, store.Ending{}, func(ctx context.Context) error {
				_, conflict := b.db.Collection("books").InsertOne(ctx, account)
				_, gone := shipment.Start(ctx, key, 0)
				return errors.Join(conflict, gone)
			})
			require.ErrorIs(t, err, store.ErrConflict, name)
			require.Equal(t, dedup.ClassInfrastructure, b.Classify(err), name)
		}
	})
}

// plug dials until it is pulled, which cuts its connections as the death of a process would.
type plug struct {
	mu     sync.Mutex
	pulled bool
	conns  []net.Conn
}

func (p *plug) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pulled {
		return nil, errors.New("the plug is pulled")
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		p.conns = append(p.conns, conn)
	}
	return conn, err
}

func (p *plug) pull() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pulled = true
	for _, conn := range p.conns {
		conn.Close()
	}
}

// The servers would end them after a minute.
func TestTransactions_OfTheDeadAndTheHungAreEndedAndThoseOfTheSlowAreNot(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b, line := on.bed(t), new(plug)
		slow, slowly := b.on(on.options(t)).take("slow")
		dying := b.on(on.options(t).SetDialer(line).SetServerSelectionTimeout(100 * time.Millisecond))
		dying.take("dead")
		line.pull()
		hanging := claimOf(t, "acme", "hung")
		hanging.IdleTimeout = time.Second
		hung, _, err := b.Begin(t.Context(), hanging)
		require.NoError(t, err)

		for _, key := range []string{"hung", "dead"} {
			claim := claimOf(t, "acme", key)
			claim.Wait = 45 * time.Second
			unit, held, err := b.Begin(t.Context(), claim)
			require.NoError(t, err)
			require.Nil(t, held, key)
			require.NoError(t, unit.Rollback(t.Context()))
		}
		require.ErrorIs(t, hung.Commit(t.Context()), store.ErrAborted)
		_, err = mongo.SessionFromContext(slowly).Client().Database(b.db.Name()).Collection("books").InsertOne(slowly, entry{"acme", "slow"})
		require.NoError(t, errors.Join(err, slow.Commit(t.Context())))
		require.Equal(t, []string{"slow"}, b.books())
	})
}

func TestHeartbeat_KeepsASessionThatIsAddedWhileItIsOnItsWay(t *testing.T) {
	t.Parallel()
	var once sync.Once
	var beat atomic.Int64
	sending, added, arrived := make(chan struct{}), make(chan struct{}), make(chan struct{})
	reader := replicaSet.bed(t)
	b := reader.on(replicaSet.options(t).SetMonitor(&event.CommandMonitor{
		Started: func(_ context.Context, sent *event.CommandStartedEvent) {
			if text := sent.Command.String(); strings.Contains(text, `"update": "oncebox_processes"`) && !strings.Contains(text, "addToSet") {
				once.Do(func() {
					beat.Store(sent.RequestID)
					close(sending)
					select {
					case <-added:
					case <-time.After(500 * time.Millisecond): // the store rightly lets the new session wait
					}
				})
			}
		},
		Succeeded: func(_ context.Context, done *event.CommandSucceededEvent) {
			if done.RequestID == beat.Load() {
				close(arrived)
			}
		},
	}))
	b.take("first")
	<-sending
	_, second := b.take("second")
	close(added)
	<-arrived
	require.NoError(t, reader.db.Collection("oncebox_processes").FindOne(t.Context(), bson.M{"sessions": mongo.SessionFromContext(second).ID()}).Err())
}

func TestStore_IgnoresTheSettingsOfItsClient(t *testing.T) {
	t.Parallel()
	b := replicaSet.bed(t)
	odd := b.on(replicaSet.options(t).SetWriteConcern(writeconcern.Unacknowledged()).SetReadPreference(readpref.Secondary()).
		SetBSONOptions(&options.BSONOptions{OmitEmpty: true, UseJSONStructTags: true, IntMinSize: true, DefaultDocumentM: true}))
	unit, ctx := odd.take("1")
	require.NoError(t, errors.Join(odd.Append(ctx, store.Message{Topic: "t", ID: "in bucket 0", Key: keyIn(0)}), unit.Commit(ctx)))
	for _, by := range []bed{b, odd} {
		_, held, err := by.Begin(t.Context(), claimOf(t, "acme", "1"))
		require.NoError(t, err)
		require.Equal(t, dedup.Completed, held.Record.Status)
	}
	require.Equal(t, []string{"in bucket 0"}, odd.relay(1).drain(0))
}

func TestNew_RefusesWhatCannotHold(t *testing.T) {
	t.Parallel()
	db := replicaSet.unprepared(t)
	_, err := mongodb.New(db, mongodb.Config{MaxMessageBytes: 11 << 20, TransactionLifetime: time.Second})
	require.ErrorContains(t, err, "MaxMessageBytes")
	require.ErrorContains(t, err, "TransactionLifetime")
	for _, url := range []string{"mongodb://user:secret@127.0.0.1/?appName=a/b", "mongodb://user:secret@127.0.0.1:x/shop"} {
		_, err = mongodb.Connect(url, mongodb.Config{})
		require.ErrorContains(t, err, "it is like")
		require.NotContains(t, err.Error(), "secret")
	}

	st, slow := open(t, db, mongodb.Config{}), consumer.Config{Name: "billing", Key: consumer.Metadata("key"), HandlerTimeout: time.Minute}
	_, err = consumer.New(st, slow)
	require.ErrorContains(t, err, "HandlerTimeout: 1m0s is longer than 45s")
	_, err = consumer.New(open(t, db, mongodb.Config{TransactionLifetime: 2 * time.Minute}), slow)
	require.NoError(t, err)
	_, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: slow, Answers: consumer.AnswerConfig{MaxBytes: 11 << 20}})
	require.ErrorContains(t, err, "Answers.MaxBytes")
	require.NotContains(t, err.Error(), "HandlerTimeout")

	require.ErrorIs(t, st.Check(t.Context(), store.UseService), store.ErrNoTables)
	_, _, err = st.Begin(t.Context(), claimOf(t, "acme", "1"))
	require.ErrorIs(t, err, store.ErrNoTables)
	require.Equal(t, dedup.ClassInfrastructure, st.Classify(err))
	_, err = db.Collection("oncebox_meta").InsertOne(t.Context(), bson.M{"_id": "layout", "version": 2})
	require.NoError(t, err)
	require.ErrorContains(t, st.Check(t.Context(), store.UseService), "upgrade the program")
}

func TestStore_RefusesAShardKeyThatAClaimDoesNotDetermine(t *testing.T) {
	t.Parallel()
	db := cluster.unprepared(t)
	_, err := db.Collection("oncebox_meta").InsertOne(t.Context(), bson.M{"_id": "layout", "version": 1})
	require.NoError(t, err)
	shard := bson.D{{Key: "shardCollection", Value: db.Name() + ".oncebox_claims"}, {Key: "key", Value: bson.M{"at": 1}}}
	require.NoError(t, db.Client().Database("admin").RunCommand(t.Context(), shard).Err())
	_, _, err = open(t, db, mongodb.Config{}).Begin(t.Context(), claimOf(t, "acme", "1"))
	require.ErrorContains(t, err, "oncebox_claims is sharded by at")
}

func TestShard_KeepsATenantsTransactionOnOneShard(t *testing.T) {
	t.Parallel()
	b := cluster.bed(t)
	for tenant, shards := range map[string]int{"zenith": 1, "acme": 2} { // the book is zenith's
		claim := claimOf(t, tenant, "1")
		claim.Lane = [16]byte{1}
		unit, _, err := b.Begin(t.Context(), claim)
		require.NoError(t, err)
		ctx := unit.Context(t.Context())
		require.NoError(t, errors.Join(b.book(ctx, "one"), b.Append(ctx, store.Message{Topic: "t"}, store.Message{Topic: "t", Delay: time.Hour})))
		session := mongo.SessionFromContext(ctx).ID().Lookup("id")
		require.NoError(t, mongodb.StoreMessages(ctx))
		cursor, err := b.db.Client().Database("admin").Aggregate(t.Context(), []bson.M{
			{"$currentOp": bson.M{"idleSessions": true}}, {"$match": bson.M{"lsid.id": session, "transaction.timeInactiveMicros": bson.M{"$exists": true}}},
		})
		require.NoError(t, err)
		var participants []bson.Raw
		require.NoError(t, errors.Join(cursor.All(t.Context(), &participants), unit.Rollback(ctx)))
		require.Len(t, participants, shards, tenant)
	}
}
