package mongodb_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func markOf(name string) store.Contract {
	return store.Contract{Consumer: name, Revision: 1, Terms: []byte(`{"reading":"lenient"}`)}
}

// setLocking changes the layout. An empty value removes the field.
func setLocking(t *testing.T, db *mongo.Database, locking mongodb.Locking) {
	change := bson.M{"$set": bson.M{"locking": locking}}
	if locking == "" {
		change = bson.M{"$unset": bson.M{"locking": ""}}
	}
	_, err := db.Collection("oncebox_meta").UpdateOne(t.Context(), bson.M{"_id": "layout"}, change)
	require.NoError(t, err)
}

func TestPrepare_MarksWhoHasRunUnderTheReleaseWithoutContracts(t *testing.T) {
	t.Parallel()
	db, ctx := replicaSet.unprepared(t), t.Context()
	require.NoError(t, open(t, db, mongodb.Config{}).Prepare(ctx))
	register := func(name string) error {
		return open(t, db, mongodb.Config{}).SaveSagaRules(ctx, store.Consumer{Name: name, Retention: time.Hour}, 1, []byte(`[]`))
	}
	signed := store.Contract{Consumer: "billing", Revision: 1, Terms: []byte("{}")}
	contract := bson.M{"_id": "contract billing", "consumer": signed.Consumer, "revision": signed.Revision, "terms": signed.Terms}
	for name, one := range map[string]struct {
		locking    mongodb.Locking
		collection string
		sign       bson.M
		want       []store.Contract
	}{
		"v0.3.0": {want: []store.Contract{markOf("checkout")}},
		"v0.3.0, then a release that made no mark": {mongodb.LockAsked, "oncebox_stale", bson.M{}, []store.Contract{markOf("checkout")}},
		"v0.4.0 with its collection":               {"", "oncebox_stale", bson.M{}, nil},
		"v0.4.0 with a contract":                   {"", "oncebox_meta", contract, []store.Contract{signed}},
		"v0.4.0 with a heartbeat":                  {"", "oncebox_processes", bson.M{"beat": 1, "user": make([]byte, 16)}, nil},
	} {
		wipe(t, db)
		require.NoError(t, register("checkout"))
		require.NoError(t, db.Collection("oncebox_stale").Drop(ctx))
		setLocking(t, db, one.locking)
		if one.sign != nil {
			_, err := db.Collection(one.collection).InsertOne(ctx, one.sign)
			require.NoError(t, err)
		}

		st := open(t, db, mongodb.Config{})
		_, unlisted := st.Contracts(ctx)
		for _, err := range []error{unlisted, register("early"), st.Check(ctx, store.UseService)} {
			require.ErrorIs(t, err, store.ErrNoTables, name)
			require.ErrorContains(t, err, "migrate up", name)
		}

		ended := make(chan error)
		for range 3 {
			another := open(t, db, mongodb.Config{})
			go func() { ended <- another.Prepare(ctx) }()
		}
		require.NoError(t, errors.Join(<-ended, <-ended, <-ended), name)
		require.NoError(t, register("later"), name)
		require.NoError(t, st.Prepare(ctx), name)
		all, err := st.Contracts(ctx)
		require.NoError(t, err, name)
		require.ElementsMatch(t, one.want, all, name)
	}
}

func TestPrepare_AddsNoMarkToThoseThatAnEarlierReleaseHasMade(t *testing.T) {
	t.Parallel()
	db, ctx := replicaSet.unprepared(t), t.Context()
	st := open(t, db, mongodb.Config{})
	require.NoError(t, st.Prepare(ctx))
	require.NoError(t, st.SaveContract(ctx, markOf("checkout")))
	require.NoError(t, st.SaveSagaRules(ctx, store.Consumer{Name: "later", Retention: time.Hour}, 1, []byte(`[]`)))
	setLocking(t, db, mongodb.LockAsked)

	require.NoError(t, st.Check(ctx, store.UseService))
	require.NoError(t, st.Prepare(ctx))
	all, err := st.Contracts(ctx)
	require.NoError(t, err)
	require.Equal(t, []store.Contract{markOf("checkout")}, all)
}
