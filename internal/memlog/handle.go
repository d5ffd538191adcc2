package memlog

import (
	"sync"
	"time"
)

// defaultKeeps is the age limit of the streams that broker/nats creates.
const defaultKeeps = 7 * 24 * time.Hour

// Handle is embedded in consumertest.Broker. Through it, oncebox's own tests reach the faults, and users see no method for that.
type Handle struct {
	once   sync.Once
	client *Client
}

func (h *Handle) memlogHandle() *Handle { return h }

// Holder is a *consumertest.Broker.
type Holder interface{ memlogHandle() *Handle }

// Bind makes a broker that has not been used connect through a client, and returns that broker.
func Bind[B Holder](broker B, client *Client) B {
	h := broker.memlogHandle()
	h.once.Do(func() { h.client = client })
	return broker
}

// ClientOf returns the client of a broker. Without [Bind], the broker has a log of its own, which keeps messages for 7 days.
func ClientOf(broker Holder) *Client {
	h := broker.memlogHandle()
	h.once.Do(func() { h.client = New(defaultKeeps).Client() })
	return h.client
}
