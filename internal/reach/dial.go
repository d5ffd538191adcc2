package reach

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// DialTimeout bounds a dial to a broker, and nodeTimeout that to each address of a name that has several.
const DialTimeout, nodeTimeout = 5 * time.Second, 2 * time.Second

// DialAny connects to one of a host's addresses, which it tries in random order. In the resolver's order, all processes would
// depend on one node of a cluster, and return to it while it lacks the others.
func DialAny(ctx context.Context, network, address string) (net.Conn, error) {
	return dialAny(ctx, network, address, net.DefaultResolver.LookupIPAddr)
}

func dialAny(ctx context.Context, network, address string, lookup func(context.Context, string) ([]net.IPAddr, error)) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // the last dial reports both errors
	asking, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	nodes, _ := lookup(asking, host)
	if len(nodes) > 1 { // the family of the first is the one that this machine can use best
		isV4 := nodes[0].IP.To4() != nil
		nodes = slices.DeleteFunc(nodes, func(one net.IPAddr) bool { return one.IP.To4() != nil != isV4 })
	}
	if len(nodes) > 1 {
		for _, i := range rand.Perm(len(nodes)) {
			if conn, err := (&net.Dialer{Timeout: nodeTimeout}).DialContext(ctx, network, net.JoinHostPort(nodes[i].String(), port)); err == nil {
				return conn, nil
			}
		}
	}
	return (&net.Dialer{Timeout: DialTimeout}).DialContext(ctx, network, address) // also for a slow way, or the other family
}

// DialWithin returns [DialAny] as a dial for AMQP, whose client clears the deadline after its handshake.
func DialWithin(handshake time.Duration) func(network, address string) (net.Conn, error) {
	return func(network, address string) (net.Conn, error) {
		conn, err := DialAny(context.Background(), network, address)
		if err == nil {
			err = conn.SetDeadline(time.Now().Add(handshake))
		}
		return conn, err
	}
}
