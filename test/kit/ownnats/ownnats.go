// Package ownnats starts servers of NATS that belong to one test. It links no other broker's client.
package ownnats

import (
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"
)

// JetStream starts a server of its own that is set up in a special way.
func JetStream(t *testing.T, change func(*server.Options)) *server.Server {
	t.Helper()
	options := &server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoLog: true, NoSigs: true}
	change(options)
	running, err := server.NewServer(options)
	require.NoError(t, err)
	running.Start()
	t.Cleanup(func() { running.Shutdown(); running.WaitForShutdown() })
	require.True(t, running.ReadyForConnections(time.Minute))
	return running
}

// JetStreams starts a cluster of three, and returns its servers and their addresses.
func JetStreams(t *testing.T) ([]*server.Server, string) {
	t.Helper()
	ports := make([]int, 3)
	var routes []*url.URL
	for i := range ports {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0") // a server must know the others before they run
		require.NoError(t, err)
		ports[i] = listener.Addr().(*net.TCPAddr).Port
		routes = append(routes, &url.URL{Scheme: "nats-route", Host: listener.Addr().String()})
		require.NoError(t, listener.Close())
	}
	var starting sync.WaitGroup
	servers, urls := make([]*server.Server, len(ports)), make([]string, len(ports))
	for i, port := range ports {
		starting.Go(func() {
			servers[i] = JetStream(t, func(o *server.Options) {
				o.ServerName, o.Routes = fmt.Sprint("s", i), routes
				o.Cluster = server.ClusterOpts{Name: "c", Host: "127.0.0.1", Port: port}
			})
			urls[i] = servers[i].ClientURL()
		})
	}
	starting.Wait()
	return servers, strings.Join(urls, ",")
}
