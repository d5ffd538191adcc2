package e2e_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// The database goes away in mid-work, cutting whatever is under way, also COMMITs, and
// comes back: what a failover looks like to its clients.
func TestOnce_DatabaseGoesAwayInMidWork(t *testing.T) {
	onEachQueue(t, "a database that goes away in mid-work costs no attempts", func(q *queue) {
		orders := numbered(200)
		q.publish(orders...)
		var proxy *pgproxy.Proxy
		pool := q.pool(8, func(config *pgxpool.Config) {
			var err error
			proxy, err = pgproxy.Start(config)
			require.NoError(q.t, err)
		})
		q.t.Cleanup(func() { require.NoError(q.t, proxy.Close()) })
		var runs, cut atomic.Int32
		q.workOff(q.consumer(pool, nil), func(msg *message.Message) ([]*message.Message, error) {
			switch runs.Add(1) {
			case 60, 120, 180:
				proxy.GoAway()
				time.AfterFunc(300*time.Millisecond, proxy.ComeBack)
			}
			produced, err := q.write(msg)
			if err != nil {
				cut.Add(1)
			}
			return produced, err
		})
		q.onceEach(orders...)
		require.GreaterOrEqual(q.t, cut.Load(), int32(3), "each outage cuts at least the handler that began it")
		require.Empty(q.t, q.attempts(), "an outage is not the message's fault")
		require.Empty(q.t, q.letters())
	})
}
