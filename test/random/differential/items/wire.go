package main

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// wire makes connections to Redis that lose answers: always that for the key lossy, and some of the store's if that is wanted.
type wire struct {
	mu     sync.Mutex
	random *rand.Rand
	wanted bool
}

func newWire(seed uint64) *wire { return &wire{random: rand.New(rand.NewPCG(seed, 0))} }

func (w *wire) inject(wanted bool) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted = wanted
	return func() { w.inject(false) }
}

// faultOf returns what comes in place of a request's answer, or nil. The client sends a request again after io.EOF.
func (w *wire) faultOf(request []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case bytes.Contains(request, []byte(lossy)):
		return &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	case w.wanted && bytes.Contains(request, []byte("evalsha")) && w.random.IntN(8) == 0:
		return io.EOF
	}
	return nil
}

func (w *wire) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &wireConn{Conn: conn, of: w}, nil
}

type wireConn struct {
	net.Conn
	of    *wire
	fault error
}

func (c *wireConn) Write(request []byte) (int, error) {
	c.fault = c.of.faultOf(request)
	return c.Conn.Write(request)
}

func (c *wireConn) Read(answer []byte) (int, error) {
	size, err := c.Conn.Read(answer)
	if c.fault != nil {
		_ = c.Close()
		return 0, c.fault
	}
	return size, err
}
