package kafka

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestQueue_PausesItsPartitionFromItsLimitUntilHalfIsTakenOrItIsClosed(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }))
	require.NoError(t, err)
	defer client.Close()
	q := newQueue(4, client, "orders", 7)
	requirePaused := func(paused bool) {
		t.Helper()
		require.Equal(t, paused, len(client.PauseFetchPartitions(nil)["orders"]) == 1)
	}
	records := []*kgo.Record{{Offset: 1}, {Offset: 2}, {Offset: 3}, {Offset: 4}}
	q.put(records[:3])
	requirePaused(false)
	q.put(records[3:])
	requirePaused(true)
	require.Equal(t, records[:1], q.next(t.Context(), 1))
	requirePaused(true)
	require.Equal(t, records[1:2], q.next(t.Context(), 1))
	requirePaused(false)

	q.put(records[:2])
	requirePaused(true)
	q.close()
	requirePaused(false)
	require.Nil(t, q.take(1))
}
