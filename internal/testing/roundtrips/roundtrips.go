// Package roundtrips counts how often a program waits for a server, on the sockets themselves.
package roundtrips

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Counter counts round trips on the connections that it has dialled: one begins with the first byte
// that is written after an answer was read.
type Counter struct {
	// Network is a simulated latency that is added to each round trip. Defaults to 0.
	Network time.Duration

	count atomic.Int64
}

// Count returns the number of round trips so far.
func (c *Counter) Count() int64 { return c.count.Load() }

// Dial wraps next, to count the round trips on its connections.
func (c *Counter) Dial(next func(ctx context.Context, network, address string) (net.Conn, error)) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		dialled, err := next(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: dialled, counter: c}, nil
	}
}

type conn struct {
	net.Conn
	counter *Counter
	asked   atomic.Bool
}

func (c *conn) Write(b []byte) (int, error) {
	if !c.asked.Swap(true) {
		c.counter.count.Add(1)
		time.Sleep(c.counter.Network)
	}
	return c.Conn.Write(b)
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.asked.Store(false)
	}
	return n, err
}
