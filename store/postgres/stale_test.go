package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestAside_StaleMessagesAreNoRunsOfTheHandler(t *testing.T) {
	t.Parallel()
	for name, st := range map[string]interface {
		store.Inbox
		store.Batches
		store.Watched
	}{"pgx": open(t, setup(t)), "database/sql": openSQL(t, setup(t))} {
		ofVersion := func(id string, version int64) store.Claim {
			claim := claimOf(t, dedup.Key{ID: id})
			claim.Consumer, claim.Entity, claim.Version = watchedConsumer, [16]byte{1}, version
			return claim
		}
		require.NoError(t, begin(t, st, ofVersion("new", 9)).Commit(t.Context()))
		require.NoError(t, begin(t, st, ofVersion("stale", 1)).Commit(t.Context()))
		batch, _, err := st.BeginBatch(t.Context(), []store.Claim{ofVersion("new", 9), ofVersion("stale too", 2)})
		require.NoError(t, err)
		require.NoError(t, batch.Commit(t.Context()))
		require.EqualValues(t, 1, linkOf(t, st, watchedConsumer).Unused, name)
	}
}
