package nats

import (
	"bytes"
	"log/slog"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// pingEvery lets the client give up a dead connection within 15 s, at its third ping. Its default is 2 minutes.
	pingEvery = 5 * time.Second
	// splitAfter is how long a server may be without its cluster. An election takes less.
	splitAfter = 5 * time.Second
)

// link watches the service's own connection.
type link struct {
	logger *slog.Logger

	mu      sync.Mutex // guards the rest
	conn    *natsgo.Conn
	server  string
	refused time.Time // since when JetStream has only answered with errNoLeader, or zero
}

// options come before the program's, which may replace them.
func (l *link) options() []natsgo.Option {
	return []natsgo.Option{natsgo.PingInterval(pingEvery), natsgo.ReconnectHandler(l.connected), natsgo.DisconnectErrHandler(l.lost)}
}

func (l *link) connected(conn *natsgo.Conn) {
	server := conn.ConnectedAddr()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn, l.server, l.refused = conn, server, time.Time{}
}

// lost gets no error if the service has closed the connection itself.
func (l *link) lost(_ *natsgo.Conn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.logger.Info("connection to NATS is lost; connecting again", "server", l.server, "error", err)
	}
}

// trace leaves a server that has lost its cluster. That still answers pings, so the client would stay.
func (l *link) trace() jetstream.JetStreamOpt {
	return jetstream.WithClientTrace(&jetstream.ClientTrace{ResponseReceived: func(_ string, answer []byte, _ natsgo.Header) {
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case !bytes.Contains(answer, []byte(`"err_code":10008`)):
			l.refused = time.Time{}
		case l.refused.IsZero():
			l.refused = time.Now()
		case time.Since(l.refused) >= splitAfter && len(l.conn.Servers()) > 1:
			l.logger.Warn("NATS server has lost its cluster; trying another", "server", l.server)
			l.refused = time.Time{}
			_ = l.conn.ForceReconnect() // it fails only if the connection is closed
		}
	}})
}
