package mongodb_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// servers are a replica set or a cluster. Making a database takes seconds, so tests take turns on a few.
type servers struct {
	name, variable string
	sharded        bool

	once   sync.Once
	client *mongo.Client
	mu     sync.Mutex
	free   []string
	made   []string
	ranges []string // see noteRanges
}

var (
	replicaSet = &servers{name: "replica set", variable: "ONCEBOX_MONGODB_URL"}
	cluster    = &servers{name: "sharded", variable: "ONCEBOX_MONGODB_SHARDED_URL", sharded: true}
)

func TestMain(m *testing.M) {
	status := m.Run()
	for _, on := range []*servers{replicaSet, cluster} {
		if len(on.ranges) > 0 {
			fmt.Println("FAIL: the store has changed many documents by one statement outside a transaction:", on.ranges)
			status = 1
		}
		for _, name := range on.made {
			_ = on.client.Database(name).Drop(context.Background())
		}
	}
	os.Exit(status)
}

// wiping marks the statements of the tests themselves.
type wiping struct{}

// noteRanges watches all tests for deleteMany and updateMany, which outside a transaction can miss a chunk that moves.
func (s *servers) noteRanges(ctx context.Context, sent *event.CommandStartedEvent) {
	statements, is := sent.Command.Lookup(sent.CommandName + "s").ArrayOK()
	if !is || ctx.Value(wiping{}) != nil || !sent.Command.Lookup("autocommit").IsZero() {
		return
	}
	all, _ := statements.Values()
	for _, one := range all {
		limit, limits := one.Document().Lookup("limit").AsInt64OK()
		if many, _ := one.Document().Lookup("multi").BooleanOK(); many || limits && limit == 0 {
			s.mu.Lock()
			s.ranges = append(s.ranges, sent.Command.Lookup(sent.CommandName).StringValue())
			s.mu.Unlock()
		}
	}
}

// onBoth runs a test on the replica set and on the cluster.
func onBoth(t *testing.T, test func(t *testing.T, on *servers)) {
	t.Parallel()
	for _, on := range []*servers{replicaSet, cluster} {
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			test(t, on)
		})
	}
}

func (s *servers) options(t *testing.T) *options.ClientOptions {
	url := os.Getenv(s.variable)
	require.NotEmpty(t, url, "run this as: go run ./test/env -mongodb -mongodb-sharded -- go test ./store/mongodb")
	return options.Client().ApplyURI(url)
}

// connect returns a client of the test's own.
func connect(t *testing.T, with *options.ClientOptions) *mongo.Client {
	client, err := mongo.Connect(with)
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	return client
}

// shardsOf returns the names of a cluster's shards.
func shardsOf(t *testing.T, client *mongo.Client) []string {
	var names []string
	require.NoError(t, client.Database("config").Collection("shards").Distinct(t.Context(), "_id", bson.M{}).Decode(&names))
	require.GreaterOrEqual(t, len(names), 2)
	return names
}

// unprepared returns a database that does not exist yet.
func (s *servers) unprepared(t *testing.T) *mongo.Database {
	with := s.options(t)
	s.once.Do(func() {
		s.client, _ = mongo.Connect(mongodb.Guard(with.SetMonitor(&event.CommandMonitor{Started: s.noteRanges})))
	})
	require.NotNil(t, s.client)
	name := "test_" + strings.ToLower(rand.Text()[:10])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.made = append(s.made, name)
	return s.client.Database(name)
}

// database returns an empty, prepared database with the collection "books". On the cluster, tenants from "m" on have the
// second shard, in books by the field "tenant".
func (s *servers) database(t *testing.T) (db *mongo.Database) {
	ctx := t.Context()
	s.mu.Lock()
	if len(s.free) > 0 {
		db, s.free = s.client.Database(s.free[0]), s.free[1:]
	}
	s.mu.Unlock()
	if db != nil {
		wipe(t, db)
	} else if db = s.unprepared(t); s.sharded {
		shards := shardsOf(t, s.client)
		placement := mongodb.Placement{Ranges: map[string]string{"": shards[0], "m": shards[1]}, Collections: map[string]string{"books": "tenant"}}
		require.NoError(t, open(t, db, mongodb.Config{}).Shard(ctx, placement))
	} else {
		require.NoError(t, open(t, db, mongodb.Config{}).Prepare(ctx))
		require.NoError(t, db.CreateCollection(ctx, "books"))
	}
	t.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !t.Failed() {
			s.free = append(s.free, db.Name())
		}
	})
	return db
}

func wipe(t *testing.T, db *mongo.Database) {
	ctx := context.WithValue(t.Context(), wiping{}, true)
	names, err := db.ListCollectionNames(ctx, bson.M{})
	require.NoError(t, err)
	for _, name := range names {
		if c := db.Collection(name); name == "oncebox_buckets" {
			_, err = c.UpdateMany(ctx, bson.M{}, []bson.M{{"$replaceWith": bson.M{"_id": "$_id", "prev": "0", "saved_at": time.Now().UnixMicro()}}})
		} else {
			_, err = c.DeleteMany(ctx, bson.M{"_id": bson.M{"$ne": "layout"}})
		}
		require.NoError(t, err)
	}
}

func open(t *testing.T, db *mongo.Database, config mongodb.Config) *mongodb.Store {
	st, err := mongodb.New(db, config)
	require.NoError(t, err)
	return st
}

// bed is a store with its database.
type bed struct {
	*mongodb.Store
	t  *testing.T
	db *mongo.Database
}

func (s *servers) bed(t *testing.T) bed { return bedIn(t, s.database(t), mongodb.Config{}) }

func bedIn(t *testing.T, db *mongo.Database, config mongodb.Config) bed {
	return bed{open(t, db, config), t, db}
}

type entry struct {
	Tenant string `bson:"tenant"`
	Value  string `bson:"value"`
}

// book writes a value for a tenant on the second shard.
func (b bed) book(ctx context.Context, value string) error {
	_, err := b.db.Collection("books").InsertOne(ctx, entry{"zenith", value})
	return err
}

func (b bed) booked(ctx context.Context) (values []string, err error) {
	var entries []entry
	// Only a read with a cluster time waits for a transaction of two shards that is still being applied.
	session, err := b.db.Client().StartSession()
	if err != nil {
		return nil, err
	}
	defer session.EndSession(ctx)
	_ = session.AdvanceOperationTime(&bson.Timestamp{T: 1, I: 1})
	cursor, err := b.db.Collection("books").Find(mongo.NewSessionContext(ctx, session), bson.M{})
	if err == nil {
		err = cursor.All(ctx, &entries)
	}
	for _, one := range entries {
		values = append(values, one.Value)
	}
	return values, err
}

func (b bed) books() []string {
	values, err := b.booked(b.t.Context())
	require.NoError(b.t, err)
	return values
}

// abort fails a statement, and ignores that.
func (b bed) abort(ctx context.Context) {
	twice := bson.M{"_id": bson.NewObjectID(), "tenant": "zenith"}
	_, _ = b.db.Collection("books").InsertMany(ctx, []any{twice, twice})
}

var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

func claimOf(t *testing.T, scope, key string) store.Claim {
	id, err := dedup.NewClaimID(billing.Name, dedup.Key{Scope: scope, ID: key})
	require.NoError(t, err)
	return store.Claim{ID: id, Consumer: billing, Scope: scope}
}

// take claims a key of a tenant on the first shard, and expects to get it.
func (b bed) take(key string) (store.Unit, context.Context) {
	unit, held, err := b.Begin(b.t.Context(), claimOf(b.t, "acme", key))
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	b.t.Cleanup(func() { _ = unit.Rollback(context.Background()) })
	return unit, unit.Context(b.t.Context())
}
