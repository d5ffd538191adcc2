package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// restart stops the server and starts it again with its data.
func (n *natsServer) restart(t *testing.T) {
	t.Helper()
	n.stop()
	n.start(t)
}

func TestNATS_ServerRestartInMidWorkLosesNothing(t *testing.T) {
	t.Parallel()
	const count = 20
	running := startNATS(t)
	conn := running.connect(t)
	orders := makeOrders(t, conn)
	orders.publish(t, count)
	config := billing(conn)
	config.AckWait = 5 * time.Second // what was on its way comes again
	messages := subscribe(t, openNATS(t, config))

	done := map[string]bool{}
	for len(done) < count {
		msg := next(t, messages)
		if len(done) == count/2 {
			running.restart(t)
			require.Eventually(t, conn.IsConnected, patience, 5*time.Millisecond)
		}
		done[string(msg.Payload)] = true
		msg.Ack()
	}
	go func() { // acks that the restart has lost bring their messages again, perhaps after the last new one
		for msg := range messages {
			msg.Ack()
		}
	}()
	orders.settled(t)
}

func TestNATS_ServerRestartWhileIdleIsNoticed(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	conn := running.connect(t)
	orders := makeOrders(t, conn)
	messages := subscribe(t, openNATS(t, billing(conn)))
	require.Eventually(t, func() bool { return orders.state(t).NumWaiting == 1 }, patience, 5*time.Millisecond)

	running.restart(t)
	require.Eventually(t, conn.IsConnected, patience, 5*time.Millisecond)
	orders.publish(t, 1)
	next(t, messages).Ack()
}

func TestNATS_CloseWhileTheServerIsAwayEnds(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	conn := running.connect(t)
	makeOrders(t, conn)
	subscriber := openNATS(t, billing(conn))
	messages := subscribe(t, subscriber)

	running.stop()
	require.Eventually(t, func() bool { return !conn.IsConnected() }, patience, 5*time.Millisecond)
	require.NoError(t, subscriber.Close())
	closedEmpty(t, messages)
}

// A power cut takes messages that the durable has acked already: it is ahead of the stream then.
func TestNATS_AStreamThatHasLostItsEndIsReadFromThere(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	conn := running.connect(t)
	orders := makeOrders(t, conn)
	messages := subscribe(t, openNATS(t, billing(conn)))
	handle := func(from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			_, err := orders.js.Publish(t.Context(), "orders.new", fmt.Append(nil, i))
			require.NoError(t, err)
		}
		for i := from; i < to; i++ {
			msg := next(t, messages)
			require.Equal(t, fmt.Sprint(i), string(msg.Payload))
			msg.Ack()
		}
		orders.settled(t)
	}
	handle(0, 5)
	running.stop()
	found, err := filepath.Glob(filepath.Join(running.config.StoreDir, "jetstream", "*", "streams", "ORDERS", "msgs"))
	require.NoError(t, err)
	require.Len(t, found, 1)
	synced := t.TempDir()
	require.NoError(t, os.CopyFS(synced, os.DirFS(found[0])))
	running.start(t)
	require.Eventually(t, conn.IsConnected, patience, 5*time.Millisecond)
	handle(5, 15)

	running.stop()
	require.NoError(t, os.RemoveAll(found[0]))
	require.NoError(t, os.CopyFS(found[0], os.DirFS(synced)))
	running.start(t)
	require.Eventually(t, conn.IsConnected, patience, 5*time.Millisecond)
	handle(15, 20)
}
