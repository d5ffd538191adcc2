package jobs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestRestore_ARunFromBeforeItWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.start()()
		time.Sleep(90 * time.Minute)
		require.NoError(t, b.Distrust(t.Context(), store.DistrustOrder{Consumer: "nightly", Who: "ann", Why: "restored"}))
		defer b.start()()
		time.Sleep(time.Hour)
		require.Equal(t, []string{"01-01 02:00"}, b.began())

		lost := b.records(store.ChooseUnresolved)[0]
		release := store.Resolution{ClaimID: lost.ClaimID, Seen: lost.Record.LockVersion, Verb: store.ResolveReopened, Who: "ann", Why: "it has not run"}
		require.NoError(t, b.Resolve(t.Context(), release, nil))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
	})
}
