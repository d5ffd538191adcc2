//go:build !nokafka

package e2e_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// serveUntil runs a process of the service until done.
func (q *queue) serveUntil(done func() bool) {
	q.t.Helper()
	one := q.start(before, "")
	require.Eventually(q.t, done, patience, 20*time.Millisecond)
	one.End(syscall.SIGTERM)
}

// A topic is read again from its start when the claims of its messages are long forgotten. Only the stamp
// that Config.Stamp finds tells how old they are.
func TestStamp_OfAnAdaptersMessageKeepsItFromRunningAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		broker  string
		running release
	}{
		"watermill-kafka":            {brokers.Kafka, watermillKafka},
		"watermill-nats":             {brokers.NATS, watermillNATS("billing")},
		"watermill-nats's jetstream": {brokers.NATS, watermillJetStream},
	} {
		t.Run(name, func(t *testing.T) {
			if serves(t, map[string]release{before: c.running}) {
				return
			}
			t.Parallel()
			q := openQueue(t, c.broker, brokers.Environment())
			c.running.ready(q)
			orders := numbered(10)
			q.publish(orders...)
			q.serveUntil(func() bool { return q.claims() == len(orders) })

			_, err := q.db.Pool.Exec(t.Context(), `CREATE OR REPLACE FUNCTION `+pgx.Identifier{q.db.Schema, "clock"}.Sanitize()+`()
RETURNS timestamptz LANGUAGE sql AS $$ SELECT clock_timestamp() + interval '30 days' $$`)
			require.NoError(t, err)
			st, err := postgres.New(q.db.Pool, postgres.Config{Schema: q.db.Schema})
			require.NoError(t, err)
			for q.claims() > 0 {
				_, err = st.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 10_000, Outage: time.Hour})
				require.NoError(t, err)
			}

			require.NoError(t, q.broker.Rewind(t.Context(), q.topic))
			c.running.ready(q)
			q.serveUntil(func() bool { return q.letters()["expired"] == len(orders) }) // kept for a person
			q.onceEach(orders...)
		})
	}
}
