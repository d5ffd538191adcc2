package service_test

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"testing"
	"time"

	natsd "github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
)

// leafOfHub starts a server with the JetStream domain "hub", and a leaf node with one of its own. It returns clients of both domains, on
// one connection to the leaf.
func leafOfHub(t *testing.T) (hub, leaf jetstream.JetStream) {
	start := func(domain string, options *natsd.Options) *natsd.Server {
		options.ServerName, options.JetStreamDomain, options.JetStream, options.StoreDir = domain, domain, true, t.TempDir()
		options.Host, options.Port, options.NoSigs = "127.0.0.1", -1, true
		started, err := natsd.NewServer(options)
		require.NoError(t, err)
		started.Start()
		t.Cleanup(func() { started.Shutdown(); started.WaitForShutdown() })
		require.True(t, started.ReadyForConnections(patience))
		return started
	}
	central := &natsd.Options{LeafNode: natsd.LeafNodeOpts{Host: "127.0.0.1", Port: -1}}
	start("hub", central)
	remote := &url.URL{Scheme: "nats", Host: net.JoinHostPort("127.0.0.1", strconv.Itoa(central.LeafNode.Port))}
	edge := start("leaf", &natsd.Options{LeafNode: natsd.LeafNodeOpts{Remotes: []*natsd.RemoteLeafOpts{{URLs: []*url.URL{remote}}}}})
	conn, err := natsgo.Connect(edge.ClientURL(), natsgo.ReconnectBufSize(-1))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	hub, err = jetstream.NewWithDomain(conn, "hub")
	require.NoError(t, err)
	leaf, err = jetstream.New(conn)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return errorOf(hub.AccountInfo(t.Context())) == nil }, patience, 10*time.Millisecond)
	return hub, leaf
}

func makeStream(t *testing.T, in jetstream.JetStream, config jetstream.StreamConfig) jetstream.Stream {
	config.MaxAge = time.Hour
	made, err := in.CreateStream(t.Context(), config)
	require.NoError(t, err)
	return made
}

func TestNATS_ReadsAndPublishesInAnotherDomainThroughTheClientThatItIsGiven(t *testing.T) {
	b := setup(t)
	hub, leaf := leafOfHub(t)
	s := open(b, b.database(), b.config(nats.Broker{JetStream: hub, Create: true}))
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	oncebox.Handle(s.Service, "shipping", "orders", nothing[OrderPlaced])
	s.Configure(func(c *oncebox.Settings) { c.Concurrency = 2 }, "shipping") // which reads in order
	send(s, "orders", OrderPlaced{"o1", 1})
	s.start()
	s.await("billing claimed", 1)
	s.await("shipping claimed", 1)
	require.NoError(t, s.stop())
	_, err := leaf.Stream(t.Context(), "orders")
	require.ErrorIs(t, err, jetstream.ErrStreamNotFound)
	_, err = hub.Stream(context.Background(), "orders")
	require.NoError(t, err, "the connection is still open")
}

func TestNATS_ReadsTheStreamThatIsNamedIfOthersFeedIt(t *testing.T) {
	t.Parallel()
	for name, fed := range map[string]jetstream.StreamConfig{
		"mirror": {Mirror: &jetstream.StreamSource{Name: "ORIGIN", Domain: "hub"}},
		"source": {Sources: []*jetstream.StreamSource{{Name: "ORIGIN", Domain: "hub"}}},
		"source with another subject": {Sources: []*jetstream.StreamSource{
			{Name: "ORIGIN", Domain: "hub", SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "eu.*", Destination: "shop.{{wildcard(1)}}"}}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			hub, leaf := leafOfHub(t)
			makeStream(t, hub, jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"shop.orders", "eu.orders"}})
			fed.Name = "FED"
			stream := makeStream(t, leaf, fed)
			for _, subject := range []string{"shop.orders", "eu.orders"} {
				_, err := hub.Publish(t.Context(), subject, []byte(`{"order_id": "o1", "cents": 1}`))
				require.NoError(t, err)
			}
			b.until("it is fed", func() bool { return errorOf(stream.GetLastMsgForSubject(t.Context(), "shop.orders")) == nil })

			on := nats.Broker{JetStream: leaf, Create: true}
			unnamed := open(b, b.database(), b.config(on))
			oncebox.Handle(unnamed.Service, "billing", "shop.orders", notePlaced)
			require.ErrorContains(t, unnamed.Run(t.Context()), "stream FED gets this subject from a mirror or a source")

			on.Subscriber.Stream = "FED"
			s := open(b, b.database(), b.config(on))
			oncebox.Handle(s.Service, "billing", "shop.orders", notePlaced)
			s.start()
			s.await("billing claimed", 1)
		})
	}
}
