package failover_test

import (
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// wire is the way to a server. Once it is frozen nothing passes, and nobody is told: its connections
// stay open and new ones are accepted, as by a machine that hangs.
type wire struct {
	port         int
	frozen, over chan struct{} // closed when that is so
	cut          atomic.Bool   // connections are closed at once
	end          func()        // closes all connections
}

func startWire(t *testing.T, server *embedpg.Server) *wire {
	t.Helper()
	var config net.ListenConfig
	listener, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w := &wire{port: listener.Addr().(*net.TCPAddr).Port, frozen: make(chan struct{}), over: make(chan struct{})}
	w.end = func() {
		close(w.over)
		_ = listener.Close()
	}
	to := fmt.Sprint("127.0.0.1:", port(t, server))
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go w.carry(client, to)
		}
	}()
	return w
}

func (w *wire) freeze() { close(w.frozen) }

func (w *wire) carry(client net.Conn, to string) {
	defer client.Close()
	if w.cut.Load() {
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	go w.pass(client, server)
	w.pass(server, client)
}

// pass hands on what comes, and closes both ends when one is closed.
func (w *wire) pass(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		select {
		case <-w.frozen:
			<-w.over
			return
		default:
		}
		if err != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
