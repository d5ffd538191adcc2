package items_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/outbox"
)

func TestService_OnRedisIsOperated(t *testing.T) {
	t.Parallel()
	st, o := onRedis(t)
	s := newShop(t, st)
	stop := start(t, s)
	s.isCalm(o)
	conn, err := nats.Connect(os.Getenv("ONCEBOX_NATS_URL"))
	require.NoError(t, err)
	defer conn.Close()
	place := func(one Order) {
		payload, err := json.Marshal(one)
		require.NoError(t, err)
		_, err = conn.Request(s.topic, payload, patience)
		require.NoError(t, err)
	}
	refused := s.trade(st, place)
	s.isOperated(o, refused)

	for _, hint := range []string{o.run(0, "dead", "show", refused), o.run(0, "dead", "causes"), o.run(0, "doctor"), pageOf(t, s, "/console/letter?id="+refused)} {
		require.Contains(t, hint, "oncebox dead release")
		require.NotContains(t, hint, "dead redrive")
	}
	require.Contains(t, o.run(1, "dead", "redrive", refused), "oncebox dead release")
	require.Contains(t, o.run(1, "resend"), "oncebox dead release")
	require.Contains(t, o.run(1, "outbox", "status"), "has no outbox")
	require.Contains(t, o.run(1, "relay"), "has no outbox")
	require.NotContains(t, o.run(0, "top", "--once"), "outbox")
	s.lenient.Store(true)
	require.Contains(t, o.run(0, "dead", "release", refused, "--dry-run"), "1 would be released")
	require.Contains(t, o.run(0, "dead", "release", refused, "--why", "refunds are allowed"), "1 released")
	drop := []string{"dead", "drop", refused, "--forecast", "done", "--why", "sent again"}
	require.Error(t, o.command(drop...).Run(), "it has not taken effect yet")
	place(Order{"o2", -1, customer})
	s.await(2)
	require.Eventually(t, func() bool { return o.command("dead", "release", refused, "--dry-run").Run() != nil }, patience, glance)
	require.Contains(t, o.run(0, drop...), "1 dropped")
	s.isErased(o, st, place)
	stop()
	o.run(0, "jobs", "retire", "report", "--why", "unread")
	o.retires("paying")
}

func TestService_OnRedisRefusesWhatNeedsATransaction(t *testing.T) {
	t.Parallel()
	st, _ := onRedis(t)
	s := oncebox.New(oncebox.On(st), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "billing", "orders", func(context.Context, struct{}, Order) error { return nil })
	oncebox.HandleLeased(s, "paying", "orders", consumer.Manual(),
		func(context.Context, Order) (int, error) { return 0, nil }, func(context.Context, struct{}, Order, int) error { return nil })
	s.Webhook(webhook.Config{Name: "stripe"})
	s.Events()
	err := s.Run(t.Context())
	require.ErrorIs(t, err, errors.ErrUnsupported)
	for _, want := range []string{
		`"billing": Handle: the store has no transactions`, `"paying": book: the store has no transactions`, `webhook "stripe": the store has no outbox`,
		"Commands: the store has no transactions", "Broker: Pool: missing",
	} {
		require.ErrorContains(t, err, want)
	}
}

func TestService_OnRedisNeedsNoBrokerAndPublishesNothing(t *testing.T) {
	t.Parallel()
	st, _ := onRedis(t)
	s := oncebox.New(oncebox.On(st), oncebox.Config{NoSignals: true, Logger: slog.New(slog.DiscardHandler)})
	require.Nil(t, s.Store())
	require.Same(t, st, s.Backend())
	tried := make(chan error, 3)
	s.Go(func(ctx context.Context) error {
		_, err := oncebox.Cancel(ctx, outbox.Delayed{})
		tried <- err
		tried <- oncebox.Publish(ctx, "orders", Order{ID: "o1"})
		tried <- s.PublishTx(ctx, struct{}{}, "orders", Order{ID: "o1"})
		return nil
	})
	start(t, s)
	for range cap(tried) {
		require.ErrorIs(t, <-tried, errors.ErrUnsupported)
	}
}

func TestDoctor_OnRedisReportsAServerThatRefusesWrites(t *testing.T) {
	t.Parallel()
	server, err := redisd.Start(t.Context(), redisd.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	defer server.Stop()
	o := operatorOf(t, redisCommand, "ONCEBOX_REDIS_URL="+server.URL(), "ONCEBOX_REDIS_KEEPS=MayForget")
	require.NotContains(t, o.run(0, "doctor"), "writes-refused")
	require.Regexp(t, `(?s)writes-refused.*0 of 1 replicas`, o.with("ONCEBOX_REDIS_KEEPS=ByReplicas(1)").run(3, "doctor"))
	_, err = server.Do(t.Context(), "config", "set", "maxmemory", "1")
	require.NoError(t, err)
	require.Regexp(t, `(?s)writes-refused.*maxmemory`, o.run(3, "doctor"))
}

func TestCommand_OnRedisNamesWrongSettingsAndNoAddress(t *testing.T) {
	t.Parallel()
	_, o := onRedis(t)
	require.Contains(t, o.run(0, "migrate", "status"), "is prepared")
	require.Contains(t, o.with("ONCEBOX_REDIS_KEEPS=").run(2, "stuck"), "ByReplicas(1)")
	require.Contains(t, o.with("ONCEBOX_GRACE=long").run(2, "stuck"), "ONCEBOX_GRACE")
	require.Contains(t, o.with("ONCEBOX_DATABASES=eu=postgres://localhost/shop").run(2, "stuck"), "is for Postgres")
	require.NotContains(t, o.with("ONCEBOX_REDIS_URL=redis://user:secret@localhost:port").run(1, "stuck"), "secret")

	server, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer server.Close()
	go func() { // it hangs up on all
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
		}
	}()
	for _, kind := range []string{"", "&master_name=shop", "&cluster=true"} {
		out := o.with("ONCEBOX_REDIS_URL=redis://user:secret@"+server.Addr().String()+"?max_retries=-1"+kind).run(1, "stuck")
		require.Contains(t, out, "unavailable")
		require.NotRegexp(t, `secret|127\.0`, out)
	}
}
