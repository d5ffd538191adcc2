package failover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oncebox/oncebox/test/kit/wire"
	"github.com/stretchr/testify/require"
)

// Connections to a machine that hangs say nothing, and neither do new ones. It comes first in the
// address: connect_timeout is what makes the way to the next one short.
func TestOnce_GoesOnAtTheReplicaWhenThePrimaryFreezes(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	way := wire.To(t, fmt.Sprint("127.0.0.1:", port(t, servers.primary)))
	defer way.End() // before the pool closes: pgx gives each connection that hangs 15 s for its end
	st, _ := open(t, address(way.Address.Port, port(t, servers.replica)))
	heard := relay(t, st)
	orders := deliverTo(t, billing(t, st, new(gate)))
	before, after := numbered("before", 10), numbered("after", 20)
	orders.deliver(before...)
	require.Eventually(t, func() bool { return heard.has(before...) }, patience, 10*time.Millisecond, "%v, published %v", orders, heard)

	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	way.Freeze()
	orders.deliver(after...)
	require.NoError(t, servers.replica.Promote(t.Context()))
	require.Eventually(t, func() bool { return heard.has(after...) && len(orders.acknowledged()) == len(before)+len(after) },
		patience, 10*time.Millisecond, "%v, published %v", orders, heard)
	require.Equal(t, onceEach(append(before, after...)...), invoices(t, servers.replica))
}
