package e2e_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const shortRetention = time.Second

// outlast goes on with sweep until the consumer has been down for three times its retention.
func (q *queue) outlast(sweep func() error) {
	q.t.Helper()
	var until time.Time
	for {
		require.NoError(q.t, sweep())
		var now time.Time
		require.NoError(q.t, q.db.Pool.QueryRow(q.t.Context(), `SELECT clock_timestamp()`).Scan(&now))
		if until.IsZero() {
			until = now.Add(3 * shortRetention)
		}
		if now.After(until) {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-q.t.Context().Done():
		}
	}
}

// A consumer is killed before it could ack, and stays down for longer than its claims are kept. Its
// backlog has what it has handled and what it has not.
func TestOnce_DownPastItsRetentionWhileSweepersRun(t *testing.T) {
	onEachQueue(t, "a consumer that is down past its retention, while clean-up runs, doubles nothing", func(q *queue) {
		short := func(config *consumer.Config) { config.Retention = shortRetention }
		orders := numbered(50)
		q.publish(orders[:30]...)
		q.workOff(q.consumer(q.db.Pool, short), q.write)
		require.NoError(q.t, q.broker.Rewind(q.t.Context(), q.topic))
		q.publish(orders[30:]...)
		st, err := postgres.New(q.db.Pool, postgres.Config{Schema: q.db.Schema})
		require.NoError(q.t, err)
		sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Outage: time.Hour, Pause: -1})
		require.NoError(q.t, err)
		q.outlast(func() error { _, err := sweeper.Once(q.t.Context()); return err })
		q.workOff(q.consumer(q.db.Pool, short), q.write)
		q.onceEach(orders...)
		require.Empty(q.t, q.letters())
	})
}

// What the sweeper is spared from: the same by age alone.
func TestSweep_ByAgeAloneDoublesABacklog(t *testing.T) {
	t.Parallel()
	q := openQueue(t, brokers.NATS, brokers.Environment())
	orders := numbered(30)
	q.publish(orders...)
	q.workOff(q.consumer(q.db.Pool, nil), q.write)
	require.NoError(t, q.broker.Rewind(t.Context(), q.topic))
	q.outlast(func() error {
		_, err := q.db.Pool.Exec(t.Context(), `DELETE FROM `+pgx.Identifier{q.db.Schema, "inbox"}.Sanitize()+` WHERE at < now() - interval '1 second'`)
		return err
	})
	q.workOff(q.consumer(q.db.Pool, nil), q.write)
	var effects int
	require.NoError(t, q.db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM `+pgx.Identifier{q.db.Schema, "effect"}.Sanitize()).Scan(&effects))
	require.Equal(t, 2*len(orders), effects)
}

// An outage that is longer than all that was allowed for: claims are gone, and nothing is doubled all the same.
func TestOnce_OutageBeyondAllThatWasAllowedFor(t *testing.T) {
	t.Parallel()
	q := openQueue(t, brokers.NATS, brokers.Environment())
	anHourAgo := func(config *consumer.Config) {
		config.Retention, config.Horizon = 3*time.Minute, time.Minute // longer than clocks may differ
		config.Stamp = func(*message.Message) time.Time { return time.Now().Add(-time.Hour) }
	}
	orders := numbered(30)
	q.publish(orders...)
	q.workOff(q.consumer(q.db.Pool, anHourAgo), q.write)
	require.NoError(t, q.broker.Rewind(t.Context(), q.topic))
	for table, change := range map[string]string{"inbox": "at = at - interval '1 hour'", "consumer": "since = '-infinity'"} {
		_, err := q.db.Pool.Exec(t.Context(), `UPDATE `+pgx.Identifier{q.db.Schema, table}.Sanitize()+` SET `+change)
		require.NoError(t, err)
	}
	st, err := postgres.New(q.db.Pool, postgres.Config{Schema: q.db.Schema})
	require.NoError(t, err)
	done, err := st.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10_000, Outage: time.Minute})
	require.NoError(t, err)
	require.EqualValues(t, 30, done.Removed)
	q.workOff(q.consumer(q.db.Pool, anHourAgo), q.write)
	q.onceEach(orders...)
	require.Equal(t, map[string]int{"expired": 30}, q.letters(), "kept for a person, and not run again")
}
