package e2e_test

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// doorman lets clients in, or counts those that it refuses.
type doorman struct {
	closed  atomic.Bool
	refused atomic.Int64
}

func (d *doorman) Check(server.ClientAuthentication) bool {
	if d.closed.Load() {
		d.refused.Add(1)
		return false
	}
	return true
}

func TestNATS_ASubscriptionOutlivesAPasswordThatIsWrongForAWhile(t *testing.T) {
	t.Parallel()
	door, store, port := &doorman{}, t.TempDir(), server.RANDOM_PORT
	start := func() *server.Server {
		return ownnats.JetStream(t, func(o *server.Options) { o.StoreDir, o.Port, o.CustomClientAuthentication = store, port, door })
	}
	before := start()
	b := setupJetStreamSink(t, before.ClientURL())
	makeOrders(t, b.conn)
	sub, err := nats.NewSubscriber(nats.Config{URL: before.ClientURL(), Stream: "ORDERS", Durable: "billing"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = sub.Close() })
	messages, err := sub.Subscribe(t.Context(), "ORDERS")
	require.NoError(t, err)

	b.conn.Close()
	door.closed.Store(true)
	port = before.Addr().(*net.TCPAddr).Port
	before.Shutdown()
	before.WaitForShutdown()
	after := start()
	require.Eventually(t, func() bool { return door.refused.Load() >= 3 }, patience, 10*time.Millisecond)
	door.closed.Store(false)
	b.connect(after.ClientURL())
	_, err = b.js.Publish(t.Context(), "orders.new", []byte("after it"))
	require.NoError(t, err)
	var got *message.Message
	select {
	case got = <-messages:
	case <-time.After(patience):
	}
	require.NotNil(t, got, "the subscription has ended")
	require.Equal(t, "after it", string(got.Payload))
	got.Ack()
}
