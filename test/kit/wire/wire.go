// Package wire is a TCP proxy on loopback that can drop everything, as a network does. Nobody is told: its connections stay open, and
// new ones are accepted. When it thaws, what was sent meanwhile arrives, as after TCP's retransmissions.
package wire

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Wire is the way to one server. It is safe for concurrent use.
type Wire struct {
	// Address is the host and port that lead to the server.
	Address *net.TCPAddr
	// Refuses has new connections closed at once.
	Refuses atomic.Bool

	over chan struct{}
	end  func()

	mu   sync.Mutex    // guards open
	open chan struct{} // is closed unless it is frozen
}

// To starts a wire to a host and port. It ends with the test.
func To(t *testing.T, server string) *Wire {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	w := &Wire{Address: listener.Addr().(*net.TCPAddr), over: make(chan struct{}), open: make(chan struct{})}
	w.end = sync.OnceFunc(func() { close(w.over); listener.Close() })
	t.Cleanup(w.End)
	w.Thaw()
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go w.carry(client, server)
		}
	}()
	return w
}

// Freeze lets nothing pass until Thaw.
func (w *Wire) Freeze() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = make(chan struct{})
}

// Thaw must follow a Freeze.
func (w *Wire) Thaw() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.open)
}

// End accepts no more connections, and closes those that are frozen.
func (w *Wire) End() { w.end() }

// passes waits while the wire is frozen.
func (w *Wire) passes() bool {
	w.mu.Lock()
	open := w.open
	w.mu.Unlock()
	select {
	case <-open:
		return true
	case <-w.over:
		return false
	}
}

func (w *Wire) carry(client net.Conn, to string) {
	defer client.Close()
	if w.Refuses.Load() || !w.passes() {
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	go w.pass(client, server)
	w.pass(server, client)
}

// pass hands on what comes, and closes both ends when one is closed.
func (w *Wire) pass(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if !w.passes() || err != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
