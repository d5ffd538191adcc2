package service_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const patience = 2 * time.Minute

type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"`
}

type OrderPaid struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"`
}

type OrderShipped struct {
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

type Invoiced struct {
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

const bookTable = `CREATE TABLE public.book (number serial, line text NOT NULL)`

// bed is a database with the tables of oncebox, and a book that handlers write lines into.
type bed struct {
	t   *testing.T
	db  *pgtest.DB
	log lines
}

func setup(t *testing.T) *bed {
	t.Helper()
	t.Parallel()
	b := &bed{t: t, db: pgtest.Migrated(t)}
	b.exec(bookTable)
	return b
}

func (b *bed) exec(sql string, args ...any) {
	b.t.Helper()
	_, err := b.db.Pool.Exec(b.t.Context(), sql, args...)
	require.NoError(b.t, err)
}

func (b *bed) column(query string) []string {
	b.t.Helper()
	rows, err := b.db.Pool.Query(b.t.Context(), query)
	require.NoError(b.t, err)
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	return all
}

func (b *bed) book() []string { return b.column(`SELECT line FROM public.book ORDER BY number`) }

func write(ctx context.Context, tx pgx.Tx, parts ...any) error {
	line := fmt.Sprintln(parts...)
	_, err := tx.Exec(ctx, `INSERT INTO public.book (line) VALUES ($1)`, line[:len(line)-1])
	return err
}

func notePlaced(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
	return write(ctx, tx, "placed", o.OrderID, o.Cents)
}

func notePaid(ctx context.Context, tx pgx.Tx, o *OrderPaid) error {
	return write(ctx, tx, "paid", o.OrderID, o.Cents)
}

func tables() broker.Broker {
	return sqlqueue.Broker{Create: true, Subscriber: subscriber.Config{Schema: "public", PollInterval: 25 * time.Millisecond}}
}

func (b *bed) config(on broker.Broker) oncebox.Config {
	return oncebox.Config{
		Broker: on, NoSignals: true, NoSweeper: true, Logger: slog.New(slog.NewTextHandler(&b.log, nil)),
		Relay: outbox.RelayConfig{RetryMin: 50 * time.Millisecond},
	}
}

func (b *bed) database() oncebox.Database[pgx.Tx] {
	return oncebox.Pool(b.db.Pool, postgres.Config{Schema: b.db.Schema})
}

// shop is a service that counts the outcomes of its deliveries.
type shop[Tx any] struct {
	*oncebox.Service[Tx]
	*bed
	stop func() error

	mu   sync.Mutex
	seen map[string]int // by consumer and kind, as in "billing claimed"
}

func (b *bed) shop() *shop[pgx.Tx] { return open(b, b.database(), b.config(tables())) }

func open[Tx any](b *bed, db oncebox.Database[Tx], config oncebox.Config) *shop[Tx] {
	s := &shop[Tx]{Service: oncebox.New(db, config), bed: b, seen: make(map[string]int)}
	s.Configure(func(c *oncebox.Settings) {
		c.NackDelay, c.MaxAttempts = time.Millisecond, 2
		c.OnEvent = func(_ context.Context, event consumer.Event) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.seen[event.Consumer+" "+string(event.Kind)]++
		}
	})
	return s
}

// start runs the service until the test ends, and waits until it is ready.
func (s *shop[Tx]) start() {
	s.t.Helper()
	require.NoError(s.t, s.try(), "the service has ended")
}

// try is start for a service that may be refused.
func (s *shop[Tx]) try() (refusal error) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(s.t.Context()))
	var err error
	ended := make(chan struct{})
	go func() { defer close(ended); err = s.Run(ctx) }()
	s.stop = func() error { cancel(); <-ended; return err }
	s.t.Cleanup(func() {
		if refusal == nil {
			require.NoError(s.t, s.stop())
		}
	})
	s.until("it is ready", func() bool {
		select {
		case <-ended:
			refusal = errors.Join(errors.New("it has ended"), err)
			return true
		default:
			return s.get("/ready").Code == http.StatusOK
		}
	})
	return refusal
}

func (s *shop[Tx]) get(path string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	s.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://localhost"+path, nil))
	return answer
}

func (b *bed) until(what string, holds func() bool) {
	b.t.Helper()
	await.True(b.t, patience, 10*time.Millisecond, holds, "waiting until %s; the log:\n%s", what, &b.log)
}

// await waits until there were at least so many of an outcome, such as "billing claimed".
func (s *shop[Tx]) await(outcome string, times int) {
	s.t.Helper()
	s.until(fmt.Sprint(outcome, " ", times), func() bool { return s.count(outcome) >= times })
}

func (s *shop[Tx]) count(outcome string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen[outcome]
}

// send publishes values in one order, through the service's outbox.
func send(s *shop[pgx.Tx], topic string, values ...any) {
	s.t.Helper()
	require.NoError(s.t, pgx.BeginFunc(s.t.Context(), s.db.Pool, func(tx pgx.Tx) error {
		for _, value := range values {
			if err := s.PublishTx(s.t.Context(), tx, topic, value, func(m *outbox.Message) { m.Key = "all" }); err != nil {
				return err
			}
		}
		return nil
	}))
}

// insert adds a message to the topic "orders", as a producer without oncebox does.
func (b *bed) insert(metadata, payload string) {
	b.t.Helper()
	b.exec(`INSERT INTO public.watermill_orders (metadata, payload) VALUES ($1::text::json, $2)`, metadata, []byte(payload))
}

func (s *shop[Tx]) letters(consumer string) []store.StoredLetter {
	s.t.Helper()
	all, err := s.Store().Letters(s.t.Context(), consumer, 100)
	require.NoError(s.t, err)
	return all
}

func (s *shop[Tx]) reasons(consumer string) (all string) {
	for _, one := range s.letters(consumer) {
		all += one.Reason + "\n"
	}
	return all
}

// lines is a log that is safe for concurrent use.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
