package amqp

import (
	"net"
	"runtime"
	"sync"
	"time"
)

// gathering is a connection that coalesces the writes made while it is sending. The client writes each message
// separately, and that system call is most of its cost per message. Coalescing also saves the broker work.
type gathering struct {
	net.Conn
	ended chan struct{} // closed when nothing is sent any more

	mu      sync.Mutex // guards the rest
	changed sync.Cond  // when any of it has changed
	waiting []byte
	closed  bool
	failed  error
}

// gatherMost is the number of buffered bytes at which Write blocks.
const gatherMost = 64 << 10

func gathered(dial func(network, address string) (net.Conn, error)) func(network, address string) (net.Conn, error) {
	return func(network, address string) (net.Conn, error) {
		conn, err := dial(network, address)
		if err != nil {
			return nil, err
		}
		g := &gathering{Conn: conn, ended: make(chan struct{})}
		g.changed.L = &g.mu
		go g.send()
		return g, nil
	}
}

// Write buffers data. It also returns the error of an earlier write, which leaves the connection unusable.
func (g *gathering) Write(data []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) >= gatherMost && g.failed == nil && !g.closed {
		g.changed.Wait()
	}
	if g.failed != nil {
		return 0, g.failed
	}
	if g.closed {
		return 0, net.ErrClosed
	}
	g.waiting = append(g.waiting, data...)
	g.changed.Broadcast()
	return len(data), nil
}

func (g *gathering) send() {
	defer close(g.ended)
	var leaving []byte
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.failed == nil {
		if len(g.waiting) == 0 {
			if g.closed {
				return
			}
			g.changed.Wait()
			continue
		}
		g.mu.Unlock()
		runtime.Gosched() // let pending writers go first
		g.mu.Lock()
		leaving, g.waiting = g.waiting, leaving[:0]
		g.changed.Broadcast()
		g.mu.Unlock()
		_, err := g.Conn.Write(leaving)
		g.mu.Lock()
		g.failed = err
		g.changed.Broadcast()
	}
}

// Close flushes the buffer, for at most farewell, and closes the connection.
func (g *gathering) Close() error {
	g.mu.Lock()
	g.closed = true
	g.changed.Broadcast()
	g.mu.Unlock()
	_ = g.Conn.SetWriteDeadline(time.Now().Add(farewell)) // if that fails, so does sending
	<-g.ended
	return g.Conn.Close()
}
