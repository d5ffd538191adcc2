//go:build failpoint && !nomongodb

package crash_test

import (
	"context"
	"crypto/rand"
	"errors"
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

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// latestTransaction has the number of each session's transaction, which the driver tells only to a monitor.
var latestTransaction sync.Map

func noteTransaction(_ context.Context, sent *event.CommandStartedEvent) {
	if number, has := sent.Command.Lookup("txnNumber").Int64OK(); has {
		latestTransaction.Store(string(sent.Command.Lookup("lsid").Document()), number)
	}
}

func connect(url, database string) (*mongodb.Store, error) {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url).SetMonitor(&event.CommandMonitor{Started: noteTransaction})))
	if err != nil {
		return nil, err
	}
	return mongodb.New(client.Database(database), mongodb.Config{})
}

func init() {
	openers[onMongoDB] = site.openMongoDB
	cleanups = append(cleanups, replicaSet.drop, cluster.drop)
}

func (s site) openMongoDB() (consumer.LeasedStore, tables, error) {
	st, err := connect(s.DSN, s.Database)
	if err != nil {
		return nil, nil, err
	}
	return st, mongoTables{st.Database(), s}, nil
}

// mongoTables are a site's documents in a shared database.
type mongoTables struct {
	db *mongo.Database
	at site
}

// effectDoc has no unique index: what runs twice is there twice.
type effectDoc struct {
	Site        string `bson:"site"`
	Effect      string `bson:"effect"`
	Transaction string `bson:"transaction"`
	// Place is left empty, so that the server stamps it.
	Place bson.Timestamp `bson:"place"`
}

// consumers matches the documents of the site's consumers.
func (m mongoTables) consumers() bson.M {
	return bson.M{"consumer": bson.Regex{Pattern: m.at.name("") + "$"}}
}

func (m mongoTables) note(ctx context.Context, effect string) error {
	session := mongo.SessionFromContext(ctx)
	if session == nil {
		return store.ErrNoTx
	}
	number, _ := latestTransaction.Load(string(session.ID())) // the claim has begun it
	transaction := fmt.Sprintf("%x %v", []byte(session.ID()), number)
	_, err := m.db.Collection("effects").InsertOne(ctx, effectDoc{Site: m.at.Schema, Effect: effect, Transaction: transaction})
	return err
}

func (m mongoTables) has(ctx context.Context, collection string, filter bson.M) (bool, error) {
	found, err := m.db.Collection(collection).CountDocuments(ctx, filter)
	return found > 0, err
}

func (m mongoTables) hasFailed(ctx context.Context) (bool, error) {
	return m.has(ctx, "oncebox_attempts", m.consumers())
}

// move changes the shelf, unless that would leave less than nothing.
func (m mongoTables) move(ctx context.Context, pieces int) (bool, error) {
	moved, err := m.db.Collection("shelves").UpdateOne(ctx,
		bson.M{"_id": m.at.Schema, "pieces": bson.M{"$gte": -pieces}}, bson.M{"$inc": bson.M{"pieces": pieces}})
	return err == nil && moved.MatchedCount > 0, err
}

func (m mongoTables) take(ctx context.Context) (bool, error) { return m.move(ctx, -1) }

func (m mongoTables) putBack(ctx context.Context, effect string) (bool, error) {
	if noted, err := m.has(ctx, "effects", bson.M{"site": m.at.Schema, "effect": effect}); !noted {
		return false, err
	}
	return m.move(ctx, 1)
}

// deployment is a replica set or a cluster. Preparing a database takes seconds, so tests share one.
type deployment struct {
	variable string
	sharded  bool

	once  sync.Once
	store *mongodb.Store
	err   error
}

var (
	replicaSet = &deployment{variable: "ONCEBOX_MONGODB_URL"}
	cluster    = &deployment{variable: "ONCEBOX_MONGODB_SHARDED_URL", sharded: true}
)

func randomName() string { return "test_" + strings.ToLower(rand.Text()[:12]) }

// prepare makes the database. On a cluster, claims are on the first shard and effects on the second, so that each
// transaction spans both.
func (d *deployment) prepare(ctx context.Context) (err error) {
	url := os.Getenv(d.variable)
	if url == "" {
		return fmt.Errorf("%s is not set; `make crash` starts the servers", d.variable)
	}
	if d.store, err = connect(url, randomName()); err != nil {
		return err
	}
	db := d.store.Database()
	if !d.sharded {
		return errors.Join(d.store.Prepare(ctx), db.CreateCollection(ctx, "effects"), db.CreateCollection(ctx, "shelves"))
	}
	var shards []string
	if err := db.Client().Database("config").Collection("shards").Distinct(ctx, "_id", bson.M{}).Decode(&shards); err != nil {
		return err
	}
	if len(shards) < 2 {
		return errors.New("the cluster has fewer than two shards")
	}
	return d.store.Shard(ctx, mongodb.Placement{
		Ranges: map[string]string{"": shards[0], "test": shards[1]}, Collections: map[string]string{"effects": "site"},
	})
}

// drop removes the database, if one was made.
func (d *deployment) drop() {
	if d.store == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := d.store.Database().Drop(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "drop database:", err)
	}
}

// mongoLedger is a test's part of the shared database.
type mongoLedger struct{ mongoTables }

func (d *deployment) ledger(t *testing.T) mongoLedger {
	t.Helper()
	d.once.Do(func() { d.err = d.prepare(t.Context()) })
	require.NoError(t, d.err)
	db := d.store.Database()
	return mongoLedger{mongoTables{db, site{Kind: onMongoDB, DSN: os.Getenv(d.variable), Schema: randomName(), Database: db.Name()}}}
}

// find returns the documents that match. Only a read with a cluster time waits for a transaction of two shards that is
// still being applied.
func find[T any](t *testing.T, in *mongo.Collection, filter bson.M, how ...options.Lister[options.FindOptions]) (found []T) {
	t.Helper()
	session, err := in.Database().Client().StartSession()
	require.NoError(t, err)
	defer session.EndSession(t.Context())
	require.NoError(t, session.AdvanceOperationTime(&bson.Timestamp{T: 1, I: 1}))
	ctx := mongo.NewSessionContext(t.Context(), session)
	cursor, err := in.Find(ctx, filter, how...)
	require.NoError(t, err)
	require.NoError(t, cursor.All(ctx, &found))
	return found
}

// findOne returns the only document that matches.
func findOne[T any](t *testing.T, in *mongo.Collection, filter bson.M) T {
	t.Helper()
	found := find[T](t, in, filter)
	require.Len(t, found, 1, "%s of %v", in.Name(), filter)
	return found[0]
}

func (l mongoLedger) site() site { return l.at }

func (l mongoLedger) effects(t *testing.T) []effectDoc {
	return find[effectDoc](t, l.db.Collection("effects"), bson.M{"site": l.at.Schema}, options.Find().SetSort(bson.M{"place": 1}))
}

func (l mongoLedger) written(t *testing.T) (effects []string) {
	for _, one := range l.effects(t) {
		effects = append(effects, one.Effect)
	}
	return effects
}

func (l mongoLedger) transactions(t *testing.T) int {
	seen := make(map[string]bool)
	for _, one := range l.effects(t) {
		seen[one.Transaction] = true
	}
	return len(seen)
}

type letterDoc struct {
	Claim [16]byte
	Class string
}

func (l mongoLedger) letters(t *testing.T) map[string]int {
	classes := make(map[string]int)
	for _, one := range find[letterDoc](t, l.db.Collection("oncebox_dead_letters"), l.consumers()) {
		classes[one.Class]++
	}
	return classes
}

// attempts have no class in MongoDB, so those without a dead letter count as transient. Those with one count once: the
// store writes the count before the letter, and counts again if it has not got as far as the letter.
func (l mongoLedger) attempts(t *testing.T) map[string]int {
	type attemptDoc struct {
		Claim    [16]byte `bson:"_id"`
		Attempts int
	}
	classes := make(map[string]int)
	for _, one := range find[attemptDoc](t, l.db.Collection("oncebox_attempts"), l.consumers()) {
		if buried := find[letterDoc](t, l.db.Collection("oncebox_dead_letters"), bson.M{"claim": one.Claim}); len(buried) > 0 {
			classes[buried[0].Class]++
		} else {
			classes[string(dedup.ClassTransient)] += one.Attempts
		}
	}
	return classes
}

func (l mongoLedger) record(t *testing.T, order string) (class, reason string) {
	filter := l.consumers()
	filter["key"] = order
	found := findOne[struct{ Failure, Reason string }](t, l.db.Collection("oncebox_records"), filter)
	return found.Failure, found.Reason
}

// advance brings the ends of leases and timers nearer, since a test can't move the server's clock.
func (l mongoLedger) advance(t *testing.T, by time.Duration) {
	l.hasten(t, "oncebox_records", l.consumers(), "locked_until", by)
	l.hasten(t, "oncebox_sagas", bson.M{"name": l.at.name("checkout")}, "due", by)
}

// hasten makes a time earlier in the documents that have it. It leaves out those that a transaction holds, since it would
// have to wait for its end. A transaction of its own fails at once there.
func (l mongoLedger) hasten(t *testing.T, collection string, filter bson.M, field string, by time.Duration) {
	t.Helper()
	in, set := l.db.Collection(collection), bson.M{"$gt": 0}
	filter[field] = set
	for _, one := range find[bson.M](t, in, filter, options.Find().SetProjection(bson.M{"_id": 1})) {
		one[field] = set
		err := l.db.Client().UseSession(t.Context(), func(ctx context.Context) error {
			session := mongo.SessionFromContext(ctx)
			if err := session.StartTransaction(); err != nil {
				return err
			}
			if _, err := in.UpdateOne(ctx, one, bson.M{"$inc": bson.M{field: -by.Microseconds()}}); err != nil {
				return err
			}
			return session.CommitTransaction(ctx)
		})
		if refusal, is := errors.AsType[mongo.ServerError](err); !is || !refusal.HasErrorLabel("TransientTransactionError") {
			require.NoError(t, err)
		}
	}
}

func (l mongoLedger) status(t *testing.T, order string) store.SagaStatus {
	return findOne[struct{ Status store.SagaStatus }](t, l.db.Collection("oncebox_sagas"), bson.M{"name": l.at.name("checkout"), "key": order}).Status
}

func (l mongoLedger) stock(t *testing.T, pieces int) {
	t.Helper()
	_, err := l.db.Collection("shelves").ReplaceOne(t.Context(), bson.M{"_id": l.at.Schema}, bson.M{"pieces": pieces}, options.Replace().SetUpsert(true))
	require.NoError(t, err)
}

func (l mongoLedger) shelf(t *testing.T) int {
	return findOne[struct{ Pieces int }](t, l.db.Collection("shelves"), bson.M{"_id": l.at.Schema}).Pieces
}
