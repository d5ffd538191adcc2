package mongodb_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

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

func TestLocking_TheDefaultDoesNotDependOnTheDatabase(t *testing.T) {
	t.Parallel()
	db := replicaSet.unprepared(t)
	st := open(t, db, mongodb.Config{})
	require.NoError(t, st.Prepare(t.Context()))
	require.NoError(t, st.SaveContract(t.Context(), markOf("billing")))
	setLocking(t, db, mongodb.LockAsked)
	require.ErrorIs(t, bedIn(t, db, mongodb.Config{}).overlap(false), store.ErrConflict)
}

func TestLocking_WithLockAskedAHandlerMayWaitForOthersUnderItsKey(t *testing.T) {
	t.Parallel()
	b := bedIn(t, replicaSet.database(t), mongodb.Config{Locking: mongodb.LockAsked})
	require.NoError(t, b.asClaim("waiting")(func(ctx context.Context) {
		b.commit("of a handler")
		require.NoError(t, b.inOwnTransaction(t.Context(), func(ctx context.Context) error {
			return b.Append(ctx, store.Message{Topic: "t", ID: "of the program", Key: keyIn(0)})
		}))
		b.send(ctx, "done")
	}))
	require.Equal(t, []string{"of a handler", "of the program", "done"}, b.relay(1).drain(0))
}

func TestLocking_TheSettingDecides(t *testing.T) {
	t.Parallel()
	logger, logged := warnings()
	db := replicaSet.database(t)
	require.ErrorContains(t, bedIn(t, db, mongodb.Config{}).overlap(false), "set Config.Locking to mongodb.LockAsked")
	require.NoError(t, bedIn(t, db, mongodb.Config{Locking: mongodb.LockAsked, Logger: logger}).overlap(false))
	require.ErrorIs(t, bedIn(t, db, mongodb.Config{Locking: mongodb.LockAsked, Logger: logger}).overlap(true), store.ErrConflict)
	require.ErrorIs(t, bedIn(t, db, mongodb.Config{Locking: mongodb.LockAll, Logger: logger}).overlap(false), store.ErrConflict)
	require.NotContains(t, logged.String(), "Locking")
	_, err := mongodb.New(db, mongodb.Config{Locking: "some"})
	require.ErrorContains(t, err, "Locking")
}
