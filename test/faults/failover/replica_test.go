package failover_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
)

// lookedAgain reports whether the COMMITs of so many stalled orders were broken off, and somebody waits for
// the replica since: a row is seen when its COMMIT waits no more.
const lookedAgain = `
SELECT (SELECT count(*) FROM invoice WHERE order_id LIKE 'stalled%') = $1
   AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')`

// A COMMIT that waits for a replica for too long is broken off, by which the server shows what it has
// written. Who is told so far that it is done loses it when the replica takes over.
func TestOnce_NoAcknowledgedOrderIsGoneAfterAStalledReplicaAndAFailover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		consume    func(*testing.T, *postgres.Store, *gate) message.HandlerFunc
		duplicates int // of each order that is done; many are looked up in another way
	}{
		"transactional":                        {billing, 0},
		"transactional in a run of duplicates": {billing, 15},
		"leased":                               {payments, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startPair(t)
			run(t, servers.primary, `ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`)
			st, _ := open(t, address(port(t, servers.primary), port(t, servers.replica)))
			before, stalled := numbered("before", 10), numbered("stalled", 6)
			at := gate{open: make(chan struct{})}
			at.reached.Add(len(stalled))
			orders := deliverTo(t, c.consume(t, st, &at))
			orders.deliver(before...)
			require.Eventually(t, func() bool { return len(orders.acknowledged()) == len(before) }, patience, 10*time.Millisecond, "%v", orders)

			orders.deliver(stalled...)
			at.reached.Wait()
			for range c.duplicates {
				orders.deliver(before...)
			}
			require.Eventually(t, func() bool { return orders.delivered(1+c.duplicates, before...) }, patience, 10*time.Millisecond, "%v", orders)
			require.NoError(t, servers.replica.CutOff(t.Context()))
			close(at.open)
			require.Eventually(t, func() bool {
				return len(orders.acknowledged()) > len(before) || ask[bool](t, servers.primary, lookedAgain, len(stalled))
			}, patience, 10*time.Millisecond, "%v", orders)
			acknowledged := orders.acknowledged()
			servers.failOver()
			there := invoices(t, servers.replica)
			for order := range acknowledged {
				require.Contains(t, there, order, "it was acknowledged")
			}
			require.Eventually(t, func() bool { return len(orders.acknowledged()) == len(before)+len(stalled) }, patience, 10*time.Millisecond, "%v", orders)
			require.Equal(t, onceEach(append(before, stalled...)...), invoices(t, servers.replica))
		})
	}
}
