package mongodb_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func TestVersions_OfAnEarlierReleaseAreShownAndReset(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		ctx, db := t.Context(), on.database(t)
		require.NoError(t, db.Collection("oncebox_stale").Drop(ctx))
		st, err := mongodb.New(db, mongodb.Config{})
		require.NoError(t, err)
		_, err = st.StaleEntities(ctx, store.StaleQuery{}, 10)
		require.ErrorIs(t, err, store.ErrNoTables)
		require.NoError(t, st.Prepare(ctx))
		for entity := range byte(3) {
			_, err := db.Collection("oncebox_versions").InsertOne(ctx, bson.M{"_id": [16]byte{1, entity}, "version": int64(9)})
			require.NoError(t, err)
		}
		claimOf := func(consumer string, entity, version byte) store.Claim {
			return store.Claim{
				ID: dedup.ClaimID{2, entity, version}, Scope: dedup.Global, Consumer: store.Consumer{Name: consumer, Retention: time.Hour},
				Entity: [16]byte{1, entity}, Version: int64(version),
			}
		}
		isStale := func(claim store.Claim) bool {
			unit, _, err := st.Begin(ctx, claim)
			require.NoError(t, err)
			require.NoError(t, unit.Commit(ctx))
			turns, _ := unit.(store.Turns)
			return turns.Turn(0).Stale
		}
		for want := range 2 {
			listed, err := st.StaleEntities(ctx, store.StaleQuery{}, 10)
			require.NoError(t, err)
			require.Len(t, listed, want)
			require.NoError(t, st.NoteStale(ctx, claimOf("billing", 0, 1)))
		}

		_, err = st.ResetVersions(ctx, store.VersionOrder{Consumer: "billing", Entity: [16]byte{1, 0}, Who: "ann", Why: "test"})
		require.NoError(t, err)
		require.False(t, isStale(claimOf("billing", 0, 2)))
		_, err = st.ResetVersions(ctx, store.VersionOrder{Consumer: "billing", All: true, Who: "ann", Why: "test"})
		require.NoError(t, err)
		require.False(t, isStale(claimOf("billing", 1, 2)))
		require.False(t, isStale(claimOf("billing", 1, 3)))
		require.True(t, isStale(claimOf("billing", 1, 1)), "it is forgotten once")
		require.True(t, isStale(claimOf("mails", 2, 1)))
	})
}
