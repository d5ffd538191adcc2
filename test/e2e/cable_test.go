package e2e_test

import (
	"net"
	"sync"
	"sync/atomic"
)

// cable is the way of a subscriber to the broker. It can be cut, and it can go dead without
// either side noticing.
type cable struct {
	dead  atomic.Bool
	mu    sync.Mutex // guards conns
	conns []net.Conn
}

func (c *cable) dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, conn)
	return &wire{conn, c}, nil
}

func (c *cable) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// wire is one connection over a cable.
type wire struct {
	net.Conn
	cable *cable
}

func (w *wire) Read(p []byte) (int, error) {
	for {
		if n, err := w.Conn.Read(p); err != nil || !w.cable.dead.Load() {
			return n, err
		}
	}
}

func (w *wire) Write(p []byte) (int, error) {
	if w.cable.dead.Load() {
		return len(p), nil
	}
	return w.Conn.Write(p)
}
