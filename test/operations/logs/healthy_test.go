package logs_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestLogs_NothingWhileMessagesAreHandled(t *testing.T) {
	for _, name := range []string{brokers.Kafka, brokers.NATS, brokers.RabbitMQ} {
		t.Run(name, func(t *testing.T) {
			p := openSilent(t)
			broker, err := brokers.Open(t.Context(), name, brokers.Environment())
			require.NoError(t, err)
			t.Cleanup(broker.Close)
			topic := p.db.Schema
			require.NoError(t, broker.Make(t.Context(), topic))
			t.Cleanup(func() { _ = broker.Remove(context.WithoutCancel(t.Context()), topic) })
			to, end, err := broker.Sink(t.Context())
			require.NoError(t, err)
			t.Cleanup(end)
			relay, err := outbox.NewRelay(p.store, to, outbox.RelayConfig{})
			require.NoError(t, err)
			billing, err := consumer.New(p.store, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), Retention: 15 * 24 * time.Hour})
			require.NoError(t, err)
			from, err := broker.Subscriber(topic, brokers.Reading{Concurrency: 1, Back: 6 * time.Second})
			require.NoError(t, err)
			var handled atomic.Int32
			publishing := p.start(relay.Run)
			handling := p.handle(topic, from, func(msg *message.Message) error {
				handled.Add(1)
				return p.bill(msg)
			}, billing.Middleware)
			for i := range 20 {
				p.send(topic, fmt.Sprint(i))
			}
			p.await("all are handled", func() bool { return handled.Load() == 20 })
			handling()
			require.NoError(t, from.Close())
			publishing()
			require.Empty(t, p.lines())
		})
	}
}

// bought is the data of a saga.
type bought struct{ Item string }

func TestLogs_NothingWhileAllElseDoesItsWork(t *testing.T) {
	p := openSilent(t)
	sweeper, err := consumer.NewSweeper(p.store, consumer.SweeperConfig{Every: time.Second})
	require.NoError(t, err)
	payments, err := consumer.NewLeased(p.store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	asking, err := consumer.NewReconciliation(payments, consumer.ReconciliationConfig{
		Ask: consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) { return consumer.Finding{}, nil }),
	})
	require.NoError(t, err)
	nothing := func(context.Context, *bought) error { return nil }
	checkout, err := saga.New(p.store, saga.Definition[bought]{Name: "checkout", Steps: []saga.Step[bought]{
		{Name: "reserve", Do: saga.Local(nothing), Compensate: saga.Local(nothing)},
		{Name: "charge", Do: saga.Leased(payments, nothing), Compensate: saga.Leased(payments, nothing)},
	}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(p.store, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	var stops []func()
	for _, run := range []func(context.Context) error{sweeper.Run, asking.Run, runner.Run} {
		stops = append(stops, p.start(run))
	}

	key := dedup.Key{Scope: dedup.Global, ID: "7"}
	_, err = checkout.Start(t.Context(), key, bought{"book"})
	require.NoError(t, err)
	done, err := checkout.Wait(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, store.SagaCompleted, done.Status)

	guard, err := httpguard.New(p.store, httpguard.Config{Name: "orders", Scope: httpguard.Everyone, Recovery: consumer.Manual()})
	require.NoError(t, err)
	events, err := webhook.New(p.store, webhook.Config{Name: "github", Topic: "events", Sender: webhook.GitHub("a secret"), MaxBodyBytes: webhook.DefaultMaxBodyBytes})
	require.NoError(t, err)
	looked, err := health.New(p.store, health.Config{Timeout: patience})
	require.NoError(t, err)
	mac := hmac.New(sha256.New, []byte("a secret"))
	_, _ = mac.Write([]byte(`{}`))
	for range 2 {
		for _, door := range []http.Handler{
			guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })),
			events, http.HandlerFunc(looked.Ready), http.HandlerFunc(looked.Details),
		} {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{}`))
			r.Header.Set(httpguard.DefaultHeader, "0f1c3b62-5d0e-4c5e-9d7c-5f9ae6b1c2d3")
			r.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
			r.Header.Set("X-GitHub-Delivery", "7")
			w := httptest.NewRecorder()
			door.ServeHTTP(w, r)
			require.Equal(t, http.StatusOK, w.Code, w.Body.String())
		}
	}
	p.await("all is swept", func() bool {
		view, err := p.store.Overview(t.Context())
		require.NoError(t, err)
		for _, one := range view.Sweeps {
			if one.DoneAt.IsZero() {
				return false
			}
		}
		return true
	})
	for _, stop := range stops {
		stop()
	}
	require.Empty(t, p.lines())
}
