//go:build !nomongodb

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/store/mongodb"
)

// mongoDatabase is a database on a replica set, or on a cluster that is sharded by tenant.
type mongoDatabase struct {
	kind string // as in --store
	db   *mongo.Database
	st   *mongodb.Store
}

func openMongoDB(kind, name string) (database, error) {
	db, err := connectMongoDB(kind, name)
	if err != nil {
		return nil, err
	}
	d := &mongoDatabase{kind: kind, db: db}
	if d.st, err = mongodb.New(db, mongodb.Config{}); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// connectMongoDB names the client after its database, so that [endTransactions] finds its sessions.
func connectMongoDB(kind, name string) (*mongo.Database, error) {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(os.Getenv(addressVariables[kind])).SetAppName(name)))
	if err != nil {
		return nil, errors.New("the address of MongoDB can't be read") // the error may show a password
	}
	return client.Database(name), nil
}

func (d *mongoDatabase) prepare(ctx context.Context) error {
	for _, name := range []string{"accounts", "invoices", "tried"} {
		if err := d.db.CreateCollection(ctx, name); err != nil {
			return fmt.Errorf("make collections: %w", err)
		}
	}
	prepareStore := d.st.Prepare
	if d.kind == storeSharded {
		prepareStore = d.shard
	}
	if err := prepareStore(ctx); err != nil {
		return err
	}
	var all []bson.M
	for account := 1; account <= accounts; account++ {
		all = append(all, accountKey(account))
	}
	if _, err := d.db.Collection("accounts").InsertMany(ctx, all); err != nil {
		return fmt.Errorf("make accounts: %w", err)
	}
	return nil
}

// shard gives each shard an equal range of tenants, with their accounts, invoices, claims and events.
func (d *mongoDatabase) shard(ctx context.Context) error {
	var shards []string
	if err := d.db.Client().Database("config").Collection("shards").Distinct(ctx, "_id", bson.M{}).Decode(&shards); err != nil {
		return fmt.Errorf("list shards: %w", err)
	}
	if len(shards) == 0 {
		return fmt.Errorf("%s names no sharded cluster", addressVariables[d.kind])
	}
	ranges := map[string]string{"": shards[0]}
	for i := 1; i < len(shards); i++ {
		ranges[tenantOf(1+i*accounts/len(shards))] = shards[i]
	}
	return d.st.Shard(ctx, mongodb.Placement{Ranges: ranges, Collections: map[string]string{"accounts": "tenant", "invoices": "tenant"}})
}

// drop uses a new client: the store's heartbeat on the old one would make the database again.
func (d *mongoDatabase) drop(ctx context.Context) error {
	d.close()
	db, err := connectMongoDB(d.kind, d.db.Name())
	if err != nil {
		return err
	}
	return errors.Join(endTransactions(ctx, db), db.Drop(ctx), db.Client().Disconnect(ctx))
}

// endTransactions ends what the last killed processes have left open. No process is left to do that, and a drop would wait
// a minute for it.
func endTransactions(ctx context.Context, db *mongo.Database) error {
	admin := db.Client().Database("admin")
	cursor, err := admin.Aggregate(ctx, []bson.M{
		{"$currentOp": bson.M{"idleSessions": true}},
		{"$match": bson.M{"appName": db.Name(), "transaction": bson.M{"$exists": true}}},
		{"$group": bson.M{"_id": "$lsid.id"}},
		{"$project": bson.M{"_id": 0, "id": "$_id"}},
	})
	var sessions []bson.D
	if err == nil {
		err = cursor.All(ctx, &sessions)
	}
	if err == nil && len(sessions) > 0 { // an empty list would mean all of the user's
		err = admin.RunCommand(ctx, bson.D{{Key: "killSessions", Value: sessions}}).Err()
	}
	if err != nil {
		return fmt.Errorf("end transactions: %w", err)
	}
	return nil
}

func (d *mongoDatabase) close() {
	_ = d.db.Client().Disconnect(context.Background()) // drop may have done it
}

func (d *mongoDatabase) serve(ctx context.Context, told assignment, b biller) error {
	return serve(ctx, told, oncebox.On(d.st), func(db *mongo.Database) ledger { return mongoLedger{db, true} }, b)
}

func (d *mongoDatabase) relay(ctx context.Context, told assignment) error {
	return relay(ctx, told, oncebox.On(d.st))
}

func (d *mongoDatabase) store() onceStore { return d.st }

// unclaimed starts no transaction. Without oncebox, that of a killed worker would hold its account for a minute.
func (d *mongoDatabase) unclaimed(_ context.Context, write func(ledger) error) error {
	return write(mongoLedger{d.db, false})
}

func (d *mongoDatabase) claimed(ctx context.Context) (ledger, error) {
	db, err := d.st.TxFrom(ctx)
	return mongoLedger{db, true}, err
}

func (d *mongoDatabase) firstTry(ctx context.Context, number int) (bool, error) {
	_, err := d.db.Collection("tried").InsertOne(mongodb.Outside(ctx), bson.M{"_id": number})
	if mongo.IsDuplicateKeyError(err) {
		return false, nil
	}
	return err == nil, err
}

func (d *mongoDatabase) invoices(ctx context.Context) ([]InvoiceIssued, error) {
	return readAll[InvoiceIssued](ctx, d.db.Collection("invoices"))
}

func (d *mongoDatabase) balances(ctx context.Context) (map[int]int64, error) {
	found, err := readAll[accountDocument](ctx, d.db.Collection("accounts"))
	all := make(map[int]int64)
	for _, one := range found {
		all[one.ID] = one.Balance
	}
	return all, err
}

func readAll[T any](ctx context.Context, from *mongo.Collection) (all []T, err error) {
	cursor, err := from.Find(ctx, bson.M{})
	if err == nil {
		err = cursor.All(ctx, &all)
	}
	return all, err
}

func (d *mongoDatabase) facts(ctx context.Context) (doctor.Facts, error) {
	return doctor.GatherStore(ctx, d.st)
}

type accountDocument struct {
	ID       int   `bson:"_id"`
	Balance  int64 `bson:"balance"`
	Invoices int64 `bson:"invoices"`
}

// accountKey has the tenant, so that a write goes to one shard.
func accountKey(account int) bson.M { return bson.M{"tenant": tenantOf(account), "_id": account} }

// mongoLedger writes in the transaction of the context, if that has one.
type mongoLedger struct {
	db            *mongo.Database
	inTransaction bool
}

func (l mongoLedger) credit(ctx context.Context, account int, cents int64) (int64, error) {
	var after accountDocument
	err := l.db.Collection("accounts").FindOneAndUpdate(ctx, accountKey(account), bson.M{"$inc": bson.M{"balance": cents, "invoices": 1}},
		options.FindOneAndUpdate().SetReturnDocument(options.After)).Decode(&after)
	return after.Invoices, err
}

func (l mongoLedger) addInvoice(ctx context.Context, i InvoiceIssued) error {
	_, err := l.db.Collection("invoices").InsertOne(ctx,
		bson.M{"tenant": tenantOf(i.Account), "account": i.Account, "number": i.Number, "order": i.Order, "cents": i.Cents})
	return err
}

func (l mongoLedger) rollsBack() bool { return l.inTransaction }
