// Package patient ends the connections of HTTP/1 clients that stand still. The timeouts of net/http bound a whole request, so they would also
// end large uploads and streams of events.
package patient

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

// Stall is how long a client may send nothing of a body, or take nothing of an answer.
const Stall = 30 * time.Second

// perByte is the time that each byte of a body earns if the body is hurried: 500 bytes a second are enough.
const perByte = 2 * time.Millisecond

// Serve is server.Serve with those limits. It takes the server's Handler, ConnContext and ConnState. A handler that sets a deadline of its own,
// or takes over the connection, lifts them.
func Serve(server *http.Server, listener net.Listener) error {
	next := server.Handler
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, has := r.Context().Value(connKey{}).(*conn); has && r.ContentLength != 0 {
			c.set(func() { c.left, c.earns = Stall, Stall })
		}
		next.ServeHTTP(w, r)
	})
	server.ConnState = func(c net.Conn, state http.ConnState) {
		if own, is := c.(*conn); is && state == http.StateHijacked {
			own.set(func() { own.hijacked = true })
		}
	}
	return server.Serve(patientListener{listener})
}

// Hurry also ends a body that trickles. It is for handlers that keep a body in memory until it is whole, and does nothing on another server.
func Hurry(r *http.Request) {
	if c, has := r.Context().Value(connKey{}).(*conn); has {
		c.set(func() { c.earns = min(c.earns, perByte) })
	}
}

// connKey is a context key, since net/http has no other way from a request to its connection.
type connKey struct{}

type patientListener struct{ net.Listener }

func (l patientListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

type conn struct {
	net.Conn

	mu sync.Mutex // guards the rest
	// earns is what a byte adds to left, the time for which reads may still wait. It is zero unless a body is expected. The server sets a
	// deadline at the end of a body, when it begins to listen for a disconnect.
	earns, left time.Duration
	ownsWrites  bool // a handler has set their deadline
	hijacked    bool
}

func (c *conn) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *conn) Read(into []byte) (int, error) {
	began := time.Now()
	c.set(func() {
		if c.earns > 0 {
			_ = c.Conn.SetReadDeadline(began.Add(c.left)) // the read reports a closed connection
		}
	})
	n, err := c.Conn.Read(into)
	c.set(func() { c.left = min(max(c.left-time.Since(began), 0)+time.Duration(n)*c.earns, Stall) })
	return n, err
}

func (c *conn) Write(part []byte) (written int, err error) {
	for {
		owned := false
		c.set(func() {
			if owned = c.ownsWrites || c.hijacked; !owned {
				_ = c.Conn.SetWriteDeadline(time.Now().Add(Stall)) // likewise
			}
		})
		n, err := c.Conn.Write(part[written:])
		if written += n; owned || n == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
	}
}

func (c *conn) SetDeadline(at time.Time) error {
	return errors.Join(c.SetReadDeadline(at), c.SetWriteDeadline(at))
}

func (c *conn) SetReadDeadline(at time.Time) (err error) {
	c.set(func() { c.earns, err = 0, c.Conn.SetReadDeadline(at) })
	return err
}

func (c *conn) SetWriteDeadline(at time.Time) (err error) {
	c.set(func() { c.ownsWrites, err = !at.IsZero(), c.Conn.SetWriteDeadline(at) })
	return err
}

// CloseWrite lets the server end a connection without a reset, which could discard its last answer.
func (c *conn) CloseWrite() error {
	if half, can := c.Conn.(interface{ CloseWrite() error }); can {
		return half.CloseWrite()
	}
	return nil
}
