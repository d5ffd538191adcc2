package rig

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Line is a TCP proxy on loopback that can be cut, or slowed down. It is safe for concurrent use.
type Line struct {
	listener net.Listener
	cut      atomic.Bool
	lag      atomic.Int64
	hindered atomic.Int64
	// Close ends the line and its connections. What is on its way is lost.
	Close context.CancelFunc
}

// OpenLine forwards to a host and port until ctx ends.
func OpenLine(ctx context.Context, target string) (*Line, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &Line{listener: listener}
	ctx, l.Close = context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go l.connect(ctx, near, target)
		}
	}()
	return l, nil
}

// Address is where it listens.
func (l *Line) Address() *net.TCPAddr {
	address, _ := l.listener.Addr().(*net.TCPAddr)
	return address
}

// Cut says whether a connection ends as soon as anything is sent on it.
func (l *Line) Cut(cut bool) { l.cut.Store(cut) }

// Lag delays whatever is sent from now on, in both directions.
func (l *Line) Lag(by time.Duration) { l.lag.Store(int64(by)) }

// Hindered is how often something was dropped or delayed.
func (l *Line) Hindered() int64 { return l.hindered.Load() }

func (l *Line) connect(ctx context.Context, near net.Conn, target string) {
	defer near.Close()
	far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()
	for from, to := range map[net.Conn]net.Conn{near: far, far: near} {
		go func() {
			defer end()
			l.carry(ctx, from, to)
		}()
	}
	<-ctx.Done()
}

func (l *Line) carry(ctx context.Context, from, to net.Conn) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		cut, lag := l.cut.Load(), time.Duration(l.lag.Load())
		if cut || lag > 0 {
			l.hindered.Add(1)
		}
		if time.Sleep(lag); cut || ctx.Err() != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
