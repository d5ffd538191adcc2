package mongodb_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// unsettled returns a database as release a31056e4 prepares it.
func unsettled(t *testing.T) *mongo.Database {
	db := replicaSet.unprepared(t)
	require.NoError(t, open(t, db, mongodb.Config{}).Prepare(t.Context()))
	unsettle(t, db)
	return db
}

func unsettle(t *testing.T, db *mongo.Database) {
	wipe(t, db)
	require.NoError(t, db.Collection("oncebox_stale").Drop(t.Context()))
	_, err := db.Collection("oncebox_meta").UpdateOne(t.Context(), bson.M{"_id": "layout"}, bson.M{"$unset": bson.M{"locking": ""}})
	require.NoError(t, err)
}

// overlap publishes under one key in two transactions of the program that are open at once, and retries nothing.
func (b bed) overlap(lockKey bool) error {
	var wrong []error
	var both []*mongo.Session
	for range 2 {
		session, err := b.db.Client().StartSession()
		require.NoError(b.t, err)
		defer session.EndSession(b.t.Context())
		require.NoError(b.t, session.StartTransaction())
		both = append(both, session)
		wrong = append(wrong, b.Append(mongo.NewSessionContext(b.t.Context(), session), store.Message{Topic: "t", Key: keyIn(0), LockKey: lockKey}))
	}
	for _, session := range both {
		wrong = append(wrong, session.CommitTransaction(b.t.Context()))
	}
	return errors.Join(wrong...)
}

func TestLocking_ADatabaseThatHasRunWithoutLocksGoesOnSo(t *testing.T) {
	t.Parallel()
	db := unsettled(t)
	for name, first := range map[string]func(st *mongodb.Store) error{
		"a message": func(*mongodb.Store) error { return nil },
		"Prepare":   func(st *mongodb.Store) error { return st.Prepare(t.Context()) },
		"a contract": func(st *mongodb.Store) error {
			return st.SaveContract(t.Context(), store.Contract{Consumer: "billing", Revision: 1, Terms: []byte("{}")})
		},
	} {
		unsettle(t, db)
		require.NoError(t, first(open(t, db, mongodb.Config{})), name)
		logger, logged := warnings()
		b := bedIn(t, db, mongodb.Config{Logger: logger})
		require.NoError(t, b.overlap(false), name)
		require.ErrorIs(t, b.overlap(true), store.ErrConflict, name)
		require.Equal(t, 1, strings.Count(logged.String(), "mongodb.LockAll"), name)
	}
}

func TestLocking_AHandlerOfSuchADatabaseMayWaitForOthersUnderItsKey(t *testing.T) {
	t.Parallel()
	b := bedIn(t, unsettled(t), mongodb.Config{})
	require.NoError(t, b.asClaim("waiting")(func(ctx context.Context) {
		b.commit("of a handler")
		require.NoError(t, b.inOwnTransaction(t.Context(), func(ctx context.Context) error {
			return b.Append(ctx, store.Message{Topic: "t", ID: "of the program", Key: keyIn(0)})
		}))
		b.send(ctx, "done")
	}))
	require.Equal(t, []string{"of a handler", "of the program", "done"}, b.relay(1).drain(0))
}

func TestLocking_ADatabaseThatHasRunWithLocksKeepsThem(t *testing.T) {
	t.Parallel()
	db := unsettled(t)
	for collection, sign := range map[string]bson.M{
		"oncebox_stale":     {"consumer": "billing"},
		"oncebox_meta":      {"_id": "contract billing", "consumer": "billing", "revision": 1, "terms": []byte("{}")},
		"oncebox_processes": {"beat": 1, "user": make([]byte, 16)},
	} {
		unsettle(t, db)
		_, err := db.Collection(collection).InsertOne(t.Context(), sign)
		require.NoError(t, err)
		require.ErrorIs(t, bedIn(t, db, mongodb.Config{}).overlap(false), store.ErrConflict, collection)
		wipe(t, db)
		require.ErrorIs(t, bedIn(t, db, mongodb.Config{}).overlap(false), store.ErrConflict, "after the sign in %s is gone", collection)
	}
}

func TestLocking_TheSettingDecides(t *testing.T) {
	t.Parallel()
	logger, logged := warnings()
	db := replicaSet.database(t)
	require.ErrorContains(t, bedIn(t, db, mongodb.Config{}).overlap(false), "set Config.Locking to mongodb.LockAsked")
	require.NoError(t, bedIn(t, db, mongodb.Config{Locking: mongodb.LockAsked, Logger: logger}).overlap(false))
	require.ErrorIs(t, bedIn(t, unsettled(t), mongodb.Config{Locking: mongodb.LockAll, Logger: logger}).overlap(false), store.ErrConflict)
	require.NotContains(t, logged.String(), "Locking")
	_, err := mongodb.New(db, mongodb.Config{Locking: "some"})
	require.ErrorContains(t, err, "Locking")
}
