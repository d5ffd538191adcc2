package main

import (
	"context"
	"io"
	"net"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// network is a proxy that delays and counts round trips. Unlike a dialer, it also reaches the command, and pools that oncebox opens itself.
type network struct {
	net.Listener
	trips roundtrips.Counter
}

// openNetwork leads to a host and port until it is closed.
func openNetwork(ctx context.Context, server string) (*network, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	proxy := &network{Listener: listener, trips: roundtrips.Counter{Network: bed.Latency}}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go proxy.carry(ctx, client, server)
		}
	}()
	return proxy, nil
}

func (n *network) carry(ctx context.Context, client net.Conn, server string) {
	defer client.Close()
	upstream, err := n.trips.Dial(new(net.Dialer).DialContext)(ctx, "tcp", server)
	if err != nil {
		return // the client reports its closed connection
	}
	go func() {
		defer upstream.Close()
		io.Copy(upstream, client)
	}()
	io.Copy(client, upstream)
}
