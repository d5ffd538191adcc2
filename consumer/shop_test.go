package consumer_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// shop is a service on Postgres that hears of orders by several topics, through Watermill's router.
type shop struct {
	*pgtest.DB
	t       *testing.T
	channel *gochannel.GoChannel

	started atomic.Int32 // handlers, by noting

	mu     sync.Mutex
	events []consumer.Event
	errors []error
}

func openShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{DB: pgtest.Migrated(t), t: t, channel: gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})}
	s.exec(`CREATE TABLE effect (topic text NOT NULL, order_id text NOT NULL)`)
	return s
}

func (s *shop) exec(sql string) {
	s.t.Helper()
	_, err := s.Pool.Exec(s.t.Context(), `SET search_path = `+pgx.Identifier{s.Schema}.Sanitize()+`; `+sql+`; SET search_path = ''`)
	require.NoError(s.t, err)
}

// consumer is one of a process of its own.
func (s *shop) consumer(change func(*consumer.Config)) *consumer.Consumer {
	s.t.Helper()
	config := consumer.Config{
		Name: "shop", Key: consumer.Metadata("order_id"), NackDelay: time.Millisecond, BusyHold: time.Millisecond, StoreRetries: -1,
		OnEvent: func(_ context.Context, event consumer.Event) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.events = append(s.events, event)
		},
	}
	if change != nil {
		change(&config)
	}
	made, err := consumer.New(s.store(), config)
	require.NoError(s.t, err)
	return made
}

func (s *shop) store() *postgres.Store {
	s.t.Helper()
	st, err := postgres.New(s.Pool, postgres.Config{Schema: s.Schema})
	require.NoError(s.t, err)
	return st
}

// write notes that the message of a topic has been handled.
func (s *shop) write(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), `INSERT INTO `+pgx.Identifier{s.Schema, "effect"}.Sanitize()+` VALUES ($1, $2)`,
		message.SubscribeTopicFromCtx(msg.Context()), msg.Metadata.Get("order_id"))
	return err
}

// handle is write for AddHandler.
func (s *shop) handle(msg *message.Message) ([]*message.Message, error) { return nil, s.write(msg) }

// handled are the topics whose messages took effect.
func (s *shop) handled() map[string]int {
	s.t.Helper()
	return s.Counts(s.t, `SELECT topic, count(*)::int FROM %s GROUP BY 1`, "effect")
}

// run starts a router, and returns what ends it.
func (s *shop) run(prepare func(router *message.Router)) (stop func()) {
	s.t.Helper()
	router, err := message.NewRouter(message.RouterConfig{}, listener{to: s})
	require.NoError(s.t, err)
	prepare(router)
	ended := make(chan error, 1)
	go func() { ended <- router.Run(context.WithoutCancel(s.t.Context())) }()
	<-router.Running()
	return func() {
		s.t.Helper()
		require.NoError(s.t, router.Close())
		require.NoError(s.t, <-ended)
	}
}

// noting counts the handlers that a router has started with a middleware.
func (s *shop) noting(middleware message.HandlerMiddleware) message.HandlerMiddleware {
	return func(next message.HandlerFunc) message.HandlerFunc {
		defer s.started.Add(1)
		return middleware(next)
	}
}

// awaitStart waits until so many handlers have started.
func (s *shop) awaitStart(handlers int32) {
	s.t.Helper()
	s.await("handlers have started", func() bool { return s.started.Load() == handlers })
}

// subscribe is a subscriber that ends with its router.
func (s *shop) subscribe() message.Subscriber { return lasting{s.channel} }

// lasting outlives its subscriber.
type lasting struct{ message.Subscriber }

func (lasting) Close() error { return nil }

// listener is the log of a router. It notes the error of each delivery, or nil for an ack.
type listener struct {
	watermill.NopLogger
	to *shop
}

func (l listener) With(watermill.LogFields) watermill.LoggerAdapter { return l }

func (l listener) Trace(text string, _ watermill.LogFields) {
	if text == "Message acked" {
		l.Error(text, nil, nil)
	}
}

func (l listener) Error(_ string, err error, _ watermill.LogFields) {
	l.to.mu.Lock()
	defer l.to.mu.Unlock()
	l.to.errors = append(l.to.errors, err)
}

// refusals counts the deliveries that a consumer has not let in, whether or not the router has seen them.
func (s *shop) refusals() int {
	return s.count(func(event consumer.Event) bool {
		return event.Kind == consumer.EventFailed && event.Class == dedup.ClassInfrastructure
	})
}

// told reports how many deliveries have ended so, and the texts of their errors.
func (s *shop) told(is func(error) bool) (times int, texts string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all strings.Builder
	for _, err := range s.errors {
		if is(err) {
			times++
			if err != nil {
				all.WriteString(err.Error() + "\n")
			}
		}
	}
	return times, all.String()
}

// count is how many events there were of a kind.
func (s *shop) count(is func(consumer.Event) bool) (times int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, event := range s.events {
		if is(event) {
			times++
		}
	}
	return times
}

func (s *shop) publish(topic string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		require.NoError(s.t, s.channel.Publish(topic, order(id)))
	}
}

// patience is how long a test waits for a fact: only what hangs takes that long, even on a busy machine.
const patience = 3 * time.Minute

func (s *shop) await(what string, met func() bool) {
	s.t.Helper()
	require.Eventually(s.t, met, patience, 5*time.Millisecond, what)
}

func (s *shop) letters() []store.StoredLetter {
	s.t.Helper()
	letters, err := s.store().Letters(s.t.Context(), "shop", 100)
	require.NoError(s.t, err)
	return letters
}
