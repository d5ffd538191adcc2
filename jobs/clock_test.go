package jobs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
)

func TestJob_ALeaseFromAClockThatWasAheadBlocksNoRunForLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, key := setup(t, nil), jobs.KeyOf(time.Now())
		id, err := dedup.NewClaimID("nightly", key)
		require.NoError(t, err)
		claim := store.Claim{ID: id, Consumer: store.Consumer{Name: "nightly", Retention: time.Hour}}
		lease, _, err := b.Take(t.Context(), store.RecordClaim{Claim: claim, Key: key, Lease: time.Minute})
		require.NoError(t, err)
		b.Advance(1000 * time.Hour)
		require.NoError(t, b.Extend(t.Context(), lease, time.Minute)) // and then its process dies
		b.Advance(-1000 * time.Hour)
		defer b.start()()
		time.Sleep(5 * time.Minute)
		require.Equal(t, []string{"01-01 00:00"}, b.began())
	})
}

func TestJob_TheLongerLeaseOfAnotherProcessIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(c *jobs.Config) { c.Lease = time.Hour })
		b.takes(30 * time.Minute)
		defer b.start()()
		time.Sleep(time.Hour + time.Second)
		b.config.Lease = time.Minute
		defer b.start()()
		time.Sleep(40 * time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
	})
}
