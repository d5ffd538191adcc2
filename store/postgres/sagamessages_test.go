package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestChangeSaga_NamesMessagesAsItsLockSays(t *testing.T) {
	t.Parallel()
	on := pgtest.Migrated(t)
	st, err := postgres.New(on.Pool, postgres.Config{Schema: on.Schema, Namespace: "eu"})
	require.NoError(t, err)
	lock := store.SagaLock{ID: dedup.ClaimID{1}, Messages: dedup.ClaimID{2}}
	_, err = st.OpenSaga(t.Context(), store.SagaOpening{
		ID: lock.ID, Saga: store.Consumer{Name: "checkout", Retention: time.Hour}, Definition: 1, Key: dedup.Key{Scope: dedup.Global, ID: "1"},
		State: store.SagaState{Status: store.SagaRunning, Step: "announce", Generation: 1}, Data: []byte("{}"),
	})
	require.NoError(t, err)
	_, err = st.ChangeSaga(t.Context(), lock, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
		return store.SagaChange{State: found.SagaState, Definition: 1, Data: found.Data, Event: "succeeded"}, st.Append(ctx, store.Message{Topic: "news"})
	})
	require.NoError(t, err)
	var row string
	require.NoError(t, on.Pool.QueryRow(t.Context(), `SELECT sent::text FROM `+on.Schema+`.outbox AS sent`).Scan(&row))
	require.Contains(t, row, dedup.NewMessageID(dedup.NamespacedID(lock.Messages, "eu"), 0))
}
