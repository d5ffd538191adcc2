package service_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

func nothing[T any](context.Context, pgx.Tx, T) error { return nil }

func TestRun_ReportsAllMistakesTogether(t *testing.T) {
	t.Parallel()
	type keyless struct {
		Cents int `once:"same"`
	}
	type blind struct {
		ID string `once:"key"`
	}
	type mistagged struct {
		At     time.Time `once:"key"`
		Amount float64   `once:"sme"`
		Hidden string    `json:"-" once:"same"`
	}
	s := oncebox.New(oncebox.Postgres(pgtest.Empty(t)), oncebox.Config{Broker: sqlqueue.Broker{}, Listen: "localhost:no-port", NoSignals: true})
	oncebox.Handle(s, "keyless", "orders", nothing[keyless])
	oncebox.Handle(s, "blind", "orders", nothing[blind])
	oncebox.Handle(s, "mistagged", "orders", nothing[mistagged])
	oncebox.Handle(s, "raw", "orders", nothing[*message.Message])
	oncebox.Handle(s, "billing", "orders", notePlaced)
	oncebox.Handle(s, "billing", "orders", nothing[*OrderPlaced])
	oncebox.Handle(s, "billing", "payments", notePaid)
	oncebox.HandleLeased(s, "billing", "orders", consumer.Manual(), func(context.Context, OrderShipped) (int, error) { return 0, nil }, nil)
	s.Configure(func(c *oncebox.Settings) { c.MaxAttempts, c.Batch = -1, -1 }, "billing")
	s.Configure(func(*oncebox.Settings) {}, "biling")
	s.Configure(func(c *oncebox.Settings) { c.Group, c.Concurrency = "blind", 17 }, "raw")
	s.Job(jobs.Config{Name: "blind"})
	s.Webhook(webhook.Config{Name: "stripe"})
	oncebox.AddSaga(s, saga.Definition[OrderPlaced]{Name: "checkout"})
	err := s.Run(t.Context())
	for _, line := range []string{
		`database: schema oncebox is at version 0 of \d+: run .oncebox migrate up., or set Config.Migrate`,
		`Listen: `,
		`consumer "keyless": type service_test.keyless: it has no key`,
		`consumer "mistagged": .*field At: .*must not vary with time`,
		`consumer "mistagged": .*field Amount: "sme" is none of`,
		`consumer "mistagged": .*field Hidden: .*no member of the JSON object`,
		`consumer "raw": .*Configure its Key`,
		`consumer "raw": has the Group of "blind"`,
		`consumer "raw": Concurrency: 17 messages at once, and the store has 16 connections`,
		`consumer "billing": two handlers take \*service_test.OrderPlaced`,
		`consumer "billing": reads both "orders" and "payments"`,
		`consumer "billing": its handlers are not all transactional`,
		`consumer "billing": MaxAttempts: `,
		`consumer "billing": Batch: `,
		`consumer "billing": topic "orders": it has no table`,
		`Configure: .*"biling"; did you mean "billing"`,
		`job "blind": Do: `,
		`"blind" names two`,
		`webhook "stripe": `,
		`saga "checkout": Steps: `,
	} {
		require.Regexp(t, "(?m)^"+line, err)
	}
	require.ErrorContains(t, s.Run(t.Context()), "has run before")
	require.Panics(t, func() { oncebox.Handle(s, "late", "orders", notePlaced) })
}

func TestRun_ReadsNothingIfOneSubscriptionFails(t *testing.T) {
	b := setup(t)
	first := b.shop()
	oncebox.Handle(first.Service, "audit", "orders", nothing[OrderShipped])
	first.start()
	require.NoError(t, first.stop())
	b.insert(`{}`, `{"order_id": "o1", "cents": 1}`)
	b.exec(`CREATE TABLE public.watermill_foreign (payload text)`)

	s := b.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	oncebox.Handle(s.Service, "paying", "foreign", notePaid)
	require.ErrorContains(t, s.Run(t.Context()), `consumer "paying": topic "foreign": `)
	require.Empty(t, b.book())

	s = b.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	s.await("billing claimed", 1)
}

func TestRun_PublishesTheEventOfTheLastHandler(t *testing.T) {
	b := setup(t)
	s := b.shop()
	running, release := make(chan struct{}), make(chan struct{})
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		close(running)
		<-release
		return errors.Join(notePlaced(ctx, tx, o), oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID}))
	})
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1})
	<-running
	stopped := make(chan error)
	go func() { stopped <- s.stop() }()
	b.until("it is stopping", func() bool { return strings.Contains(b.log.String(), "service is stopping") })
	require.Equal(t, http.StatusServiceUnavailable, s.get("/ready").Code)
	require.Equal(t, http.StatusOK, s.get("/live").Code)
	close(release)
	require.NoError(t, <-stopped)
	require.Equal(t, []string{"placed o1 1"}, b.book())
	require.Len(t, b.column(`SELECT uuid FROM public.watermill_invoices`), 1)
	require.NotRegexp(t, "level=(WARN|ERROR)", b.log.String())
}

func TestRun_AShutdownUsesUpNoAttempt(t *testing.T) {
	b := setup(t)
	s := b.shop()
	running := make(chan struct{})
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		err := notePlaced(ctx, tx, o)
		close(running)
		<-ctx.Done()
		return errors.Join(err, ctx.Err())
	})
	s.Configure(func(c *oncebox.Settings) { c.MaxAttempts, c.ShutdownGrace = 1, -1 })
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1})
	<-running
	require.NoError(t, s.stop())
	require.Empty(t, b.book())
	require.Empty(t, s.letters("billing"))

	next := b.shop()
	oncebox.Handle(next.Service, "billing", "orders", notePlaced)
	next.start()
	next.await("billing claimed", 1)
	require.Equal(t, []string{"placed o1 1"}, b.book())
}

// ending is a subscriber whose subscription ends by itself.
type ending chan *message.Message

func (e ending) Subscribe(context.Context, string) (<-chan *message.Message, error) { return e, nil }
func (ending) Close() error                                                         { return nil }

func TestRun_FailsWhenAPartEnds(t *testing.T) {
	b := setup(t)
	lost := make(ending)
	close(lost)
	config := b.config(pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) { return lost, nil }})
	config.NoRelay = true
	s := oncebox.New(b.database(), config)
	oncebox.Handle(s, "billing", "orders", notePlaced)
	require.ErrorContains(t, s.Run(t.Context()), `consumer "billing": its subscription to "orders" has ended`)

	broken := errors.New("broken")
	other := b.shop()
	oncebox.Handle(other.Service, "billing", "orders", notePlaced)
	other.Go(func(context.Context) error { return broken })
	require.ErrorIs(t, other.Run(t.Context()), broken)
}

// address returns where the service has said that it listens or serves.
func (b *bed) address(field string) string {
	b.t.Helper()
	pattern := regexp.MustCompile(field + `=\[?([\d.]+:\d+)`)
	b.until("it has started", func() bool { return pattern.MatchString(b.log.String()) })
	return "http://" + pattern.FindStringSubmatch(b.log.String())[1]
}

func (b *bed) fetch(method, url, body string, header http.Header) (int, string) {
	b.t.Helper()
	request, err := http.NewRequestWithContext(b.t.Context(), method, url, strings.NewReader(body))
	require.NoError(b.t, err)
	request.Header, request.Host, request.Close = header, header.Get("Host"), true
	answer, err := http.DefaultClient.Do(request)
	require.NoError(b.t, err)
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	require.NoError(b.t, err)
	return answer.StatusCode, string(text)
}

func TestRun_MigratesSweepsAndServesOperators(t *testing.T) {
	t.Parallel()
	b := &bed{t: t}
	config := b.config(sqlqueue.Broker{Create: true})
	config.Migrate, config.NoSweeper, config.Listen, config.Console = true, false, "127.0.0.1:0", &console.Config{Name: "shop"}
	s := open(b, oncebox.Postgres(pgtest.Empty(t)), config)
	oncebox.Handle(s.Service, "billing", "orders", nothing[OrderPlaced])
	require.Equal(t, http.StatusServiceUnavailable, s.get("/ready").Code)
	s.start()
	address := b.address("listen")
	b.until("the sweeper has run", func() bool {
		view, err := s.Store().Overview(t.Context())
		return err == nil && !view.Sweeps[0].DoneAt.IsZero()
	})
	for path, has := range map[string]string{"/metrics": "(?s)go_goroutines.*oncebox_", "/live": "", "/ready": "", "/details": `"ready":true`, "/console/": "shop"} {
		status, text := b.fetch(http.MethodGet, address+path, "", http.Header{})
		require.Equal(t, http.StatusOK, status, path)
		require.Regexp(t, has, text, path)
	}
	_, text := b.fetch(http.MethodGet, address+"/metrics", "", http.Header{"Accept": {"application/openmetrics-text;version=1.0.0"}})
	require.True(t, strings.HasSuffix(text, "\n# EOF\n"), "OpenMetrics, which has the exemplars")
	status, _ := b.fetch(http.MethodGet, address+"/console/", "", http.Header{"Host": {"rebound.example"}})
	require.GreaterOrEqual(t, status, 400)
}

func TestRun_IsAliveWhileItStarts(t *testing.T) {
	b := setup(t)
	free, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	asked, release := make(chan struct{}), make(chan struct{})
	config := b.config(pubsub.Broker{Horizon: day, Subscriber: func(string) (message.Subscriber, error) {
		close(asked)
		<-release
		return nil, errors.New("too late")
	}})
	config.NoRelay, config.Listen = true, free.Addr().String()
	s := oncebox.New(b.database(), config)
	oncebox.Handle(s, "billing", "orders", notePlaced)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	select {
	case <-asked:
	case err := <-ended:
		t.Fatal(err)
	}
	for path, want := range map[string]int{"/live": http.StatusOK, "/ready": http.StatusServiceUnavailable} {
		status, _ := b.fetch(http.MethodGet, "http://"+config.Listen+path, "", http.Header{})
		require.Equal(t, want, status, path)
	}
	close(release)
	require.ErrorContains(t, <-ended, "too late")
}

func TestRun_LeavesOutWhatIsSwitchedOff(t *testing.T) {
	b := setup(t)
	config := b.config(nil)
	config.NoRelay, config.NoMetrics = true, true
	s := open(b, b.database(), config)
	s.start()
	send(s, "orders", Invoiced{"o1"})
	require.Equal(t, http.StatusNotFound, s.get("/metrics").Code)
	require.Equal(t, http.StatusNotFound, s.get("/console/").Code)
	require.NoError(t, s.stop())
	state, err := s.Store().State(t.Context())
	require.NoError(t, err)
	require.Positive(t, state.Oldest(), "the message waits for a relay")
	view, err := s.Store().Overview(t.Context())
	require.NoError(t, err)
	require.Zero(t, view.Sweeps[0].DoneAt)
}

func TestRun_OnDatabaseSQL(t *testing.T) {
	b := setup(t)
	db := stdlib.OpenDB(*b.db.Pool.Config().ConnConfig)
	t.Cleanup(func() { _ = db.Close() })
	on, _ := tables().(sqlqueue.Broker)
	on.Pool = b.db.Pool
	config := b.config(on)
	config.Migrate = true
	s := open(b, oncebox.SQL(db, postgres.Config{Schema: "on sql"}), config)
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx *sql.Tx, o OrderPlaced) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO public.book (line) VALUES ($1)`, o.OrderID)
		return errors.Join(err, oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID}))
	})
	s.start()
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit, (*sql.Tx).Commit} {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		require.NoError(t, s.PublishTx(t.Context(), tx, "orders", OrderPlaced{"o1", 1}))
		require.NoError(t, end(tx))
	}
	s.await("billing duplicate", 1)
	require.NoError(t, s.stop())
	require.Equal(t, []string{"o1"}, b.book())
	require.Len(t, b.column(`SELECT uuid FROM public.watermill_orders`), 2)
	require.Len(t, b.column(`SELECT uuid FROM public.watermill_invoices`), 1)
}
