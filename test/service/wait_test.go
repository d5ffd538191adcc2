package service_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/shards"
)

const waitsLine = "service waits for a server"

// door is the address of a server that is not up. It refuses connections, then hangs up as a container's port does, and then
// leads to the server.
type door struct {
	url    *url.URL
	server string
}

func doorTo(t *testing.T, address string) door {
	t.Helper()
	to, err := url.Parse(address)
	require.NoError(t, err)
	free, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	d := door{to, to.Host}
	to.Host = free.Addr().String()
	return d
}

func (d door) open(t *testing.T) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", d.url.Host)
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	pass := func(to, from net.Conn) { _, _ = io.Copy(to, from); _ = to.Close() }
	go func() {
		for i := 0; ; i++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			if i < 3 {
				_ = client.Close()
			} else if upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", d.server); err == nil {
				go pass(upstream, client)
				go pass(client, upstream)
			}
		}
	}()
}

// startsLate runs a service that must wait until up is called. Without up, it is stopped while it waits.
func (b *bed) startsLate(db oncebox.Database[pgx.Tx], on broker.Broker, up func(*testing.T)) {
	b.t.Helper()
	config := b.config(on)
	config.Migrate, config.NoRelay = true, true
	s := open(b, db, config)
	oncebox.Handle(s.Service, own("billing"), own("orders"), notePlaced)
	ctx, stop := context.WithCancel(b.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	b.until("it waits", func() bool { return len(ended) > 0 || strings.Contains(b.log.String(), waitsLine) })
	require.Equal(b.t, http.StatusServiceUnavailable, s.get("/ready").Code)
	if up != nil {
		up(b.t)
		b.until("it is ready", func() bool { return len(ended) > 0 || s.get("/ready").Code == http.StatusOK })
	}
	stop()
	require.NoError(b.t, <-ended)
	require.Equal(b.t, 1, strings.Count(b.log.String(), waitsLine), b.log.String())
}

func TestRun_WaitsForItsDatabase(t *testing.T) {
	b := setup(t)
	late := doorTo(t, pgtest.Empty(t))
	b.startsLate(oncebox.Postgres(late.url.String()), tables(), late.open)
	require.Equal(t, 1, strings.Count(b.log.String(), `is created" topic=orders_`))
}

func TestRun_WaitsForNATS(t *testing.T) {
	b := setup(t)
	late := doorTo(t, server(t, "ONCEBOX_NATS_URL"))
	b.startsLate(b.database(), nats.Broker{URL: late.url.String(), Create: true}, late.open)
	require.Equal(t, 1, strings.Count(b.log.String(), `is created" topic=orders_`))
}

func TestRun_WaitsForASubscriberOfWatermill(t *testing.T) {
	t.Parallel()
	for name, comes := range map[string]bool{"until it is up": true, "until it is stopped": false} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			var isUp atomic.Bool
			var up func(*testing.T)
			if comes {
				up = func(*testing.T) { isUp.Store(true) }
			}
			b.startsLate(b.database(), pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) {
				if !isUp.Load() {
					return nil, io.EOF
				}
				return gochannel.NewGoChannel(gochannel.Config{}, nil), nil
			}}, up)
		})
	}
}

func TestRun_ReturnsTheErrorOfAServerThatNeverComes(t *testing.T) {
	b := setup(t)
	down := doorTo(t, pgtest.Empty(t)).url.String()
	never := pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) { return nil, io.EOF }}
	run := func(ctx context.Context, db oncebox.Database[pgx.Tx], on broker.Broker, wait time.Duration) error {
		config := b.config(on)
		config.WaitForServers, config.NoRelay = wait, true
		s := open(b, db, config)
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		return s.Run(ctx)
	}
	require.ErrorContains(t, run(t.Context(), oncebox.Postgres(down), tables(), time.Nanosecond), "set Config.WaitForServers")
	require.NotContains(t, b.log.String(), waitsLine)
	require.ErrorIs(t, run(t.Context(), b.database(), never, time.Millisecond), io.EOF)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.ErrorContains(t, run(ctx, oncebox.Postgres(down), tables(), -1), "database: ")
}

func TestRun_WaitsForNothingAfterAMistake(t *testing.T) {
	b := setup(t)
	dsn := pgtest.Empty(t)
	with := func(change func(*url.URL)) string {
		changed, err := url.Parse(dsn)
		require.NoError(t, err)
		change(changed)
		return changed.String()
	}
	refusal := func(dsn string, on broker.Broker, configured string) string {
		s := open(b, oncebox.Postgres(dsn), b.config(on))
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		s.Configure(func(*oncebox.Settings) {}, configured)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		err := s.Run(ctx)
		require.Error(t, err)
		return err.Error()
	}
	stranger := with(func(u *url.URL) { u.User = url.UserPassword("stranger", "hunter2") })
	for _, wrong := range []string{"", "postgres://%zz", stranger, with(func(u *url.URL) { u.Path = "/mistyped" })} {
		said := refusal(wrong, tables(), "billing")
		require.Contains(t, said, "\ndatabase: ")
		require.NotRegexp(t, "Broker|consumer|Horizon|hunter2", said)
	}
	down := doorTo(t, dsn).url
	require.Contains(t, refusal(down.String(), tables(), "biling"), "did you mean")
	require.Contains(t, refusal(down.String(), nats.Broker{}, "billing"), "URL: missing")
	require.Contains(t, refusal(dsn, nats.Broker{URL: "nats://127.0.0.1:99999"}, "billing"), "invalid port")
	require.Contains(t, refusal(stranger, nats.Broker{URL: down.Host}, "billing"), "stranger")
}

func TestService_InShardsGivesNewConsumersANamespace(t *testing.T) {
	b := setup(t)
	dsn := pgtest.Empty(t)
	serve := func(ctx context.Context, db oncebox.Database[pgx.Tx], names ...string) error {
		config := b.config(tables())
		config.Migrate = true
		s := oncebox.New(db, config)
		for _, name := range names {
			oncebox.Handle(s, name, "orders", nothing[OrderPlaced])
		}
		return s.Run(ctx)
	}
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	runUntil := func(run func(context.Context) error, namespaces string) {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- run(ctx) }()
		defer func() { stop(); require.NoError(t, <-ended) }()
		b.until("an order is placed", func() bool {
			_, err := conn.Exec(ctx, `INSERT INTO public.watermill_orders (payload) VALUES ('{"order_id": "o1", "cents": 1}')`)
			return err == nil
		})
		b.until(namespaces, func() bool {
			var found string
			err := conn.QueryRow(ctx, `SELECT string_agg(concat(name, ':', namespace), ' ' ORDER BY name) FROM oncebox.consumer`).Scan(&found)
			return err == nil && regexp.MustCompile(namespaces).MatchString(found)
		})
	}
	runUntil(func(ctx context.Context) error { return serve(ctx, oncebox.Postgres(dsn), "old") }, "^old:[0-9a-f-]{32,}$")
	all, err := shards.New(shards.Config{
		Connections: 10,
		Databases: func(context.Context) ([]shards.Database, error) {
			return []shards.Database{{Name: "eu", Address: dsn}, {Name: "us", Address: b.db.Pool.Config().ConnString()}}, nil
		},
		Run: func(ctx context.Context, db shards.Database) error {
			if db.Name == "us" {
				return serve(ctx, b.database(), "new")
			}
			return serve(ctx, oncebox.Postgres(db.Address), "new", "old")
		},
	})
	require.NoError(t, err)
	runUntil(all.Run, "^new:eu old:[0-9a-f-]{32,}$")
}
