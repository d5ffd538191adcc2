package jobs_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
)

func transactional(config *jobs.Config) {
	config.Transactional, config.Recovery, config.MaxAttempts = true, "", 1
}

// dieIn leaves the record of a run as a process does that is killed in it.
func (b *bed) dieIn(at time.Time) {
	id, err := dedup.NewClaimID("nightly", jobrun.Key(at))
	require.NoError(b.t, err)
	_, _, err = b.Take(b.t.Context(), store.RecordClaim{
		Claim: store.Claim{ID: id, Consumer: store.Consumer{Name: "nightly", Retention: time.Hour}}, Key: jobrun.Key(at), Lease: time.Second,
	})
	require.NoError(b.t, err)
}

func TestTransactional_ARunWhoseProcessDiedEndsAsItsTransactionHas(t *testing.T) {
	t.Parallel()
	for committed, ends := range map[bool]store.RecordChoice{true: store.ChooseCompleted, false: store.ChooseFailed} {
		synctest.Test(t, func(t *testing.T) {
			b, at := setup(t, transactional), time.Now().Add(-time.Hour)
			if b.dieIn(at); committed {
				writes, err := consumer.New(b.Store, consumer.Config{Name: "nightly", Key: consumer.NoMessages()})
				require.NoError(t, err)
				_, err = writes.Do(t.Context(), jobrun.WritesKey(at), func(context.Context) error { return nil })
				require.NoError(t, err)
			}
			defer b.start()()
			time.Sleep(time.Minute)
			require.Empty(t, b.began(), "its only attempt is used")
			require.Len(t, b.records(ends), 1)
			require.Empty(t, b.records(store.ChooseUnresolved))
		})
	}
}

func TestTransactional_ARunThatIsStoppedIsRepeatedAndNeverUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, transactional)
		b.takes(30 * time.Minute)
		stop := b.start()
		time.Sleep(time.Hour + time.Minute)
		stop()
		require.Empty(t, b.records(store.ChooseUnresolved))
		defer b.start()()
		time.Sleep(40 * time.Minute)
		require.Equal(t, []string{"01-01 01:00", "01-01 01:00"}, b.began())
		require.Len(t, b.records(store.ChooseCompleted), 1)
	})
}

func TestTransactional_ARunWaitsForTheTransactionOfADeadMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, at := setup(t, transactional), time.Now().Add(time.Hour)
		id, err := dedup.NewClaimID("nightly", jobrun.WritesKey(at))
		require.NoError(t, err)
		open, _, err := b.Begin(t.Context(), store.Claim{ID: id, Consumer: store.Consumer{Name: "nightly", Retention: time.Hour}})
		require.NoError(t, err)
		defer b.start()()
		time.Sleep(time.Hour + 20*time.Minute)
		require.Empty(t, b.began())
		require.NoError(t, open.Rollback(t.Context()))
		time.Sleep(20 * time.Minute)
		require.Equal(t, []string{"01-01 01:00"}, b.began())
		require.Len(t, b.records(store.ChooseCompleted), 1)
	})
}

func TestSettle_WritesThatFailAreTriedAgainLikeTheFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.works(func(ctx context.Context, _ time.Time) error {
			return consumer.Settle(ctx, func(context.Context) error { return errors.New("no such table") })
		})
		defer b.start()()
		time.Sleep(time.Hour + 5*time.Minute)
		require.Len(t, b.began(), defaults.JobMaxAttempts)
		require.Len(t, b.records(store.ChooseFailed), 1)
		require.Empty(t, b.records(store.ChooseUnresolved))
	})
}

func TestTransactional_TakesNoRecovery(t *testing.T) {
	t.Parallel()
	_, err := jobs.New(setup(t, nil).Store, jobs.Config{Name: "nightly", Cron: "@daily", Do: nothing, Transactional: true, Recovery: dedup.Manual})
	require.ErrorContains(t, err, "Recovery: a run that is one transaction needs none")
}
