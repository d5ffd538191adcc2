package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/wire"
)

// An old primary that nobody has fenced off comes back, and is the first of the address that writes. All that it
// takes is thrown away when somebody notices.
func TestOnce_NothingIsWrittenToAnOldPrimaryThatIsBack(t *testing.T) {
	t.Parallel()
	servers := startPair(t)
	way := wire.To(t, fmt.Sprint("127.0.0.1:", port(t, servers.primary)))
	defer way.End()
	way.Refuses.Store(true)
	require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
	require.NoError(t, servers.replica.Promote(t.Context()))
	var want []string
	type service struct {
		*queue
		orders []string
	}
	var services []service
	for name, consume := range map[string]func(*testing.T, *postgres.Store, *gate) message.HandlerFunc{"billing": billing, "payments": payments} {
		st, pool := open(t, address(way.Address.Port, port(t, servers.replica)))
		one := service{deliverTo(t, consume(t, st, new(gate))), numbered(name, 10)}
		known := numbered(name+" before", 5)
		one.deliver(known...)
		require.Eventually(t, func() bool { return len(one.acknowledged()) == len(known) }, patience, 10*time.Millisecond, "%v", one)
		want, services = append(append(want, known...), one.orders...), append(services, one)
		defer pool.Reset()
		way.Refuses.Store(false)
		pool.Reset() // connections don't live for ever
		one.deliver(one.orders...)
		require.Eventually(t, func() bool { return strings.Contains(one.String(), "old primary") }, patience, 10*time.Millisecond, "%v", one)
		way.Refuses.Store(true)
	}
	require.Empty(t, invoices(t, servers.primary))
	for _, one := range services {
		require.Eventually(t, func() bool { return len(one.acknowledged()) == 15 }, patience, 10*time.Millisecond, "%v", one)
	}
	require.Equal(t, onceEach(want...), invoices(t, servers.replica))
}
