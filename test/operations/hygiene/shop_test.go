package hygiene_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/operations/hygiene"
)

// shop is a program with everything that oncebox has, whose logs, errors, metrics and spans a witness
// hears.
type shop struct {
	*testing.T
	*hygiene.Witness
	db    *pgtest.DB
	store *postgres.Store

	metrics  *metrics.Metrics
	registry *prometheus.Registry
	spans    *tracetest.InMemoryExporter
	tracer   *trace.TracerProvider

	mu     sync.Mutex // guards events
	events map[consumer.EventKind]int

	// billed is the key of a message that was handled, sold that of a saga that is parked.
	billed, sold dedup.Key
}

func open(t *testing.T) *shop {
	t.Helper()
	s := &shop{T: t, Witness: new(hygiene.Witness), db: pgtest.Migrated(t), events: make(map[consumer.EventKind]int)}
	s.store = s.on(s.db.Pool)
	s.registry, s.spans = prometheus.NewRegistry(), tracetest.NewInMemoryExporter()
	s.tracer = trace.NewTracerProvider(trace.WithSyncer(s.spans))
	var err error
	s.metrics, err = metrics.New(metrics.Config{Registerer: s.registry})
	require.NoError(t, err)
	require.NoError(t, s.metrics.WatchStore(s.store, metrics.StoreConfig{Every: time.Nanosecond}))
	require.NoError(t, s.metrics.Pool(s.db.Pool))
	_, err = s.db.Pool.Exec(t.Context(), `CREATE TABLE `+s.receipts()+` (id text PRIMARY KEY)`)
	require.NoError(t, err)
	return s
}

func (s *shop) on(pool *pgxpool.Pool) *postgres.Store {
	s.Helper()
	st, err := postgres.New(pool, postgres.Config{Schema: s.db.Schema})
	require.NoError(s, err)
	return st
}

// receipts is the table of the shop's own.
func (s *shop) receipts() string { return pgx.Identifier{s.db.Schema, "receipt"}.Sanitize() }

// exec runs a statement about a table of oncebox, which %s in it stands for.
func (s *shop) exec(t *testing.T, sql, table string) {
	t.Helper()
	_, err := s.db.Pool.Exec(t.Context(), fmt.Sprintf(sql, pgx.Identifier{s.db.Schema, table}.Sanitize()))
	require.NoError(t, err)
}

// write is a handler's work in its transaction.
func (s *shop) write(ctx context.Context, receipt string) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO `+s.receipts()+` VALUES ($1)`, receipt)
	return err
}

// away is a pool whose server does not answer, and whose address has a password.
func (s *shop) away() *pgxpool.Pool {
	s.Helper()
	config, err := pgxpool.ParseConfig("postgres://shop:" + s.Secret("password") + "@127.0.0.1:1/shop?connect_timeout=1")
	require.NoError(s, err)
	pool, err := pgxpool.NewWithConfig(s.Context(), config)
	require.NoError(s, err)
	s.Cleanup(pool.Close)
	return pool
}

// settings are those of a consumer that does not wait.
func (s *shop) settings(name string) consumer.Config {
	return consumer.Config{
		Name: name, Key: consumer.InScope(consumer.Metadata("account"), consumer.Metadata("order")), MaxAttempts: 2,
		BusyHold: -1, NackDelay: -1, StoreRetries: -1, HandlerTimeout: time.Minute,
		Tracer: s.tracer.Tracer("shop"),
		OnEvent: func(ctx context.Context, event consumer.Event) {
			s.mu.Lock()
			s.events[event.Kind]++
			s.mu.Unlock()
			s.metrics.Consumer(ctx, event)
		},
	}
}

// order is a message that is secret in all of its parts but its id.
func (s *shop) order() *message.Message {
	msg := message.NewMessage(watermill.NewUUID(), message.Payload(`{"cents": 100, "card": "`+s.Secret("payload")+`"}`))
	msg.Metadata.Set("account", s.Secret("scope"))
	msg.Metadata.Set("order", s.Secret("key"))
	msg.Metadata.Set("session", s.Secret("header"))
	return msg
}

// work is what a handler does.
type work func(msg *message.Message) ([]*message.Message, error)

// returning is work that does nothing, and ends so.
func returning(err error) work {
	return func(*message.Message) ([]*message.Message, error) { return nil, err }
}

var errNoAccount = errors.New("no such account")

type workKey struct{}

// counter is where a consumer's messages are handed in, as by a broker.
type counter struct {
	*shop
	messages chan *message.Message
	once     sync.Once
}

func (c *counter) Subscribe(context.Context, string) (<-chan *message.Message, error) {
	return c.messages, nil
}

func (c *counter) Close() error {
	c.once.Do(func() { close(c.messages) })
	return nil
}

// serve runs a consumer that enforces, and has it probe its publisher, for which it nacks the first message.
func (s *shop) serve(t *testing.T, by consumer.Protector) *counter {
	t.Helper()
	c := s.route(t, by)
	require.False(t, c.acks(s.order(), nil))
	return c
}

// route runs a consumer in a router of Watermill, in the chain that is advised.
func (s *shop) route(t *testing.T, by consumer.Protector) *counter {
	t.Helper()
	router, err := message.NewRouter(message.RouterConfig{}, s.Watermill())
	require.NoError(t, err)
	chain, err := consumer.Chain(by, consumer.ChainConfig{CorrelationID: true})
	require.NoError(t, err)
	c := &counter{shop: s, messages: make(chan *message.Message)}
	router.AddHandler("orders", "orders", c, "invoices", outbox.NewPublisher(s.store), func(msg *message.Message) ([]*message.Message, error) {
		return msg.Context().Value(workKey{}).(work)(msg)
	}).AddMiddleware(chain...)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Error("router", router.Run(context.WithoutCancel(t.Context()))) })
	t.Cleanup(func() {
		_ = s.Error("router", router.Close())
		running.Wait()
	})
	<-router.Running()
	return c
}

// again is the same message, delivered anew.
func again(msg *message.Message) *message.Message { return msg.Copy() }

// acks delivers a message, and reports whether it was acked.
func (c *counter) acks(msg *message.Message, do work) bool {
	msg.SetContext(context.WithValue(c.Context(), workKey{}, do))
	c.messages <- msg
	select {
	case <-msg.Acked():
		return true
	case <-msg.Nacked():
		return false
	}
}
