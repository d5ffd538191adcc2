package amqp

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

func TestAbortable_ClosesAConnectionOnlyUntilItIsKept(t *testing.T) {
	t.Parallel()
	for _, kept := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			own, servers := net.Pipe()
			defer servers.Close()
			ctx, cancel := context.WithCancel(t.Context())
			settings, keep := abortable(ctx, amqp.Config{Dial: func(string, string) (net.Conn, error) { return own, nil }})
			require.Equal(t, 6*time.Second, settings.Heartbeat)
			conn, err := settings.Dial("tcp", "broker")
			require.NoError(t, err)
			if kept {
				keep()
			}
			cancel()
			synctest.Wait()
			go func() { _, _ = servers.Read(make([]byte, 1)) }()
			_, err = conn.Write([]byte{1})
			require.Equal(t, kept, err == nil)
		})
	}
}

func TestOpen_NamesTheEndOfItsContextAndNotTheConnectionThatItHasClosed(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	config := Config{URL: "amqp://localhost", Queue: "billing", Connection: amqp.Config{Dial: func(string, string) (net.Conn, error) {
		silent, _ := net.Pipe()
		cancel()
		return silent, nil
	}}}
	_, err := open(ctx, config, (*session).findQueue)
	require.ErrorIs(t, err, context.Canceled)
}
