//go:build failpoint && !nomongodb

package endpoints_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/mongodb"
)

func init() { drivers["mongodb"] = openMongoDB }

func openMongoDB(ctx context.Context, at place) (db database, err error) {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(at.Address)))
	if err != nil {
		return db, err
	}
	orders := client.Database(at.Name).Collection("orders")
	db.close = func() { _ = client.Disconnect(context.WithoutCancel(ctx)) }
	db.insert = func(ctx context.Context, key string) (string, error) {
		id := rand.Text()
		return id, only(orders.InsertOne(ctx, bson.M{"_id": id, "key": key}))
	}
	db.fail = func(ctx context.Context) error { return only(orders.InsertOne(ctx, bson.M{"_id": 0})) }
	db.count = func(ctx context.Context, counter int) error {
		return only(orders.UpdateByID(ctx, counter, bson.M{"$inc": bson.M{"n": 1}}))
	}
	db.orders = func(ctx context.Context, key string) (ids []string, err error) {
		err = orders.Distinct(ctx, "_id", bson.M{"key": key}).Decode(&ids)
		return ids, err
	}
	db.store, err = mongodb.New(orders.Database(), mongodb.Config{})
	return db, err
}

func TestEndpoint_OnMongoDB(t *testing.T) {
	t.Parallel()
	at := place{Driver: "mongodb", Address: os.Getenv("ONCEBOX_MONGODB_URL"), Name: "test_" + rand.Text()}
	require.NotEmpty(t, at.Address, "ONCEBOX_MONGODB_URL")
	st, _ := open(t, at).store.(*mongodb.Store)
	t.Cleanup(func() { _ = st.Database().Drop(context.WithoutCancel(t.Context())) })
	require.NoError(t, errors.Join(st.Prepare(t.Context()), only(st.Database().Collection("orders").InsertMany(t.Context(), []bson.M{{"_id": 0}, {"_id": 1}}))))
	require.ErrorIs(t, only(httpguard.NewTransactional(st, configure(isolated(sql.LevelSerializable)))), errors.ErrUnsupported)
	keepsPromises(t, at)
	t.Run("kills", func(t *testing.T) { survivesKills(t, at, 200, 1) })
}
