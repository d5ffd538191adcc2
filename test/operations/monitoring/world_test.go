package monitoring_test

import (
	"context"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// service is a program with a database of its own, which Prometheus scrapes under its name.
type service struct {
	t       *testing.T
	db      *pgtest.DB
	store   *postgres.Store
	metrics *metrics.Metrics
	// address is where its metrics are, as in "127.0.0.1:4242".
	address string
	// close ends what answers there.
	close func()
	// beside is scraped as another process of this service, or is nil.
	beside *service
}

// newService returns a service that does nothing, and is scraped so often. open changes the pool that
// it has, which is db's by default.
func newService(t *testing.T, every time.Duration, open func(*pgtest.DB) *pgxpool.Pool) *service {
	t.Helper()
	s := &service{t: t, db: pgtest.Migrated(t)}
	pool := s.db.Pool
	if open != nil {
		pool = open(s.db)
	}
	s.store = s.on(pool)
	registry := prometheus.NewRegistry()
	var err error
	s.metrics, err = metrics.New(metrics.Config{Registerer: registry})
	require.NoError(t, err)
	require.NoError(t, s.metrics.Pool(pool))
	looked := s.store
	if pool.Config().MaxConns == 1 {
		looked = s.on(s.db.Pool) // messages take the only connection
	}
	// A look that is broken off costs its connection, and a new one takes longer: on a busy machine none would end.
	require.NoError(t, s.metrics.WatchStore(looked, metrics.StoreConfig{Every: every / 2, Timeout: patience}))
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	t.Cleanup(server.Close)
	s.address, s.close = server.Listener.Addr().String(), server.Close
	return s
}

func (s *service) on(pool *pgxpool.Pool) *postgres.Store {
	s.t.Helper()
	st, err := postgres.New(pool, postgres.Config{Schema: s.db.Schema})
	require.NoError(s.t, err)
	return st
}

// small opens a pool of few connections.
func small(t *testing.T, size int32) func(*pgtest.DB) *pgxpool.Pool {
	return func(db *pgtest.DB) *pgxpool.Pool {
		config := db.Pool.Config()
		config.MaxConns = size
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		return pool
	}
}

// proxied opens a pool behind a proxy, which can cut it off.
func proxied(t *testing.T, proxy **pgproxy.Proxy) func(*pgtest.DB) *pgxpool.Pool {
	return func(db *pgtest.DB) *pgxpool.Pool {
		config := db.Pool.Config()
		var err error
		*proxy, err = pgproxy.Start(config)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, (*proxy).Close()) })
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		return pool
	}
}

// run runs until the test ends, or stop is called, which waits for it.
func (s *service) run(run func(ctx context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) }) // what matters is what the metrics say
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// often does something again and again until the test ends.
func (s *service) often(pause time.Duration, do func(ctx context.Context)) {
	s.run(func(ctx context.Context) error {
		again := time.NewTicker(pause)
		defer again.Stop()
		for {
			do(ctx)
			select {
			case <-again.C:
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// work is what a handler does.
type work func(ctx context.Context) error

func succeed(context.Context) error { return nil }

// lasting is work that takes this long.
func lasting(long time.Duration) work {
	return func(ctx context.Context) error {
		done := time.NewTimer(long)
		defer done.Stop()
		select {
		case <-done.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// protector is a consumer of either path.
type protector interface {
	Middleware(message.HandlerFunc) message.HandlerFunc
}

// deliver gives a consumer a message as a broker does, once. What becomes of it the metrics tell.
func deliver(ctx context.Context, to protector, id, payload string, do work) {
	msg := message.NewMessage(id, message.Payload(payload))
	msg.SetContext(ctx)
	_, _ = to.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, do(msg.Context()) })(msg)
}

// news is the id of a message that nobody has seen.
func news() string { return watermill.NewUUID() }

// settings are those of a consumer whose messages come back at once.
func (s *service) settings(name string) consumer.Config {
	return consumer.Config{
		Name: name, Key: consumer.MessageUUID(), OnEvent: s.metrics.Consumer,
		BusyHold: -1, NackDelay: time.Millisecond, StoreRetries: -1,
	}
}

func (s *service) consumer(config consumer.Config) *consumer.Consumer {
	s.t.Helper()
	made, err := consumer.New(s.store, config)
	require.NoError(s.t, err)
	return made
}

func (s *service) leased(st *postgres.Store, config consumer.LeasedConfig) *consumer.Leased {
	s.t.Helper()
	made, err := consumer.NewLeased(st, config)
	require.NoError(s.t, err)
	return made
}
