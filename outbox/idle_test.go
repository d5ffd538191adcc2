package outbox_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// inFakeTime runs a relay that polls once a minute on a real database. Time passes only while nothing waits for the
// server, which a listener would do for ever.
func inFakeTime(t *testing.T, leaseFor time.Duration, test func(t *testing.T, b *bed, trips *roundtrips.Counter)) {
	t.Helper()
	db := pgtest.Migrated(t)
	synctest.Test(t, func(t *testing.T) {
		config, err := pgxpool.ParseConfig(db.DSN)
		require.NoError(t, err)
		trips := new(roundtrips.Counter)
		config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc)
		pool, err := pgxpool.NewWithConfig(context.WithoutCancel(t.Context()), config)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
		require.NoError(t, err)
		b := &bed{t: t, db: &pgtest.DB{Pool: pool, Schema: db.Schema}, st: st, sink: newMemorySink()}
		b.run(func(c *outbox.RelayConfig) {
			*c = outbox.RelayConfig{PollMax: time.Minute, LeaseFor: leaseFor, NoListen: true, OnDead: outbox.ContinueKey}
		})
		test(t, b, trips)
	})
}

func TestRelay_WhenIdleMakesTenRoundTripsAMinuteAtMost(t *testing.T) {
	t.Parallel()
	inFakeTime(t, 0, func(t *testing.T, b *bed, trips *roundtrips.Counter) {
		b.append(text("a", "1"))
		b.published("1")
		time.Sleep(3 * time.Minute)
		before := trips.Count()
		time.Sleep(20 * time.Minute)
		perMinute := float64(trips.Count()-before) / 20
		t.Log(perMinute, "round trips a minute")
		require.LessOrEqual(t, perMinute, 10.0)

		b.append(text("a", "2"))
		time.Sleep(time.Minute)
		b.published("1", "2")
		time.Sleep(3 * time.Second)
		ticked := b.db.Counts(t, `SELECT 'last', max(last_id)::int FROM %s`, "outbox_tick")
		require.Positive(t, ticked["last"], "it tidies")
	})
}

func TestRelay_WhenIdleAsksNoMoreOftenWithALongLease(t *testing.T) {
	t.Parallel()
	inFakeTime(t, time.Hour, func(t *testing.T, _ *bed, trips *roundtrips.Counter) {
		time.Sleep(3 * time.Minute)
		before := trips.Count()
		time.Sleep(10 * time.Minute)
		require.LessOrEqual(t, float64(trips.Count()-before)/10, 10.0)
	})
}

func TestRelay_WhenIdleFindsASkippedMessageThatIsRetried(t *testing.T) {
	t.Parallel()
	inFakeTime(t, 0, func(t *testing.T, b *bed, _ *roundtrips.Counter) {
		b.sink.failWith(func(store.Outgoing) error { return dedup.Permanent(errors.New("too large")) })
		b.append(text("a", "1"))
		time.Sleep(3 * time.Minute)
		parked, err := b.st.ListParked(t.Context(), 0, 10, true)
		require.NoError(t, err)
		require.Len(t, parked, 1)
		require.Equal(t, store.ParkedSkipped, parked[0].State())

		b.sink.failWith(nil)
		require.NoError(t, b.st.RetryParked(t.Context(), store.Order{Number: parked[0].Number, Who: "ada", Why: "limit raised"}))
		time.Sleep(21 * time.Second) // a renewal of the lease
		require.Equal(t, []string{"1"}, b.sink.payloads())
	})
}
