//go:build !nokafka

package e2e_test

import (
	"context"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// frozen is a client's network that can stand still: to the broker it looks like a process that
// is stopped, and to the client like a broker that does not answer.
type frozen struct {
	mu    sync.Mutex // guards still
	still chan struct{}
}

func (f *frozen) options() []kgo.Opt { return []kgo.Opt{kgo.Dialer(f.dial)} }

func (f *frozen) freeze() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.still = make(chan struct{})
}

// thaw may be called again.
func (f *frozen) thaw() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.still != nil {
		close(f.still)
		f.still = nil
	}
}

func (f *frozen) wait() {
	f.mu.Lock()
	still := f.still
	f.mu.Unlock()
	if still != nil {
		<-still
	}
}

// dial returns one end of a pipe, whose deadlines work while nothing gets through.
func (f *frozen) dial(ctx context.Context, network, address string) (net.Conn, error) {
	broker, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, inner := net.Pipe()
	go f.pump(broker, inner)
	go f.pump(inner, broker)
	return client, nil
}

func (f *frozen) pump(to, from net.Conn) {
	defer to.Close()
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		f.wait()
		if err != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
