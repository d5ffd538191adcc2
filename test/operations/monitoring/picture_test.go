//go:build picture

package monitoring_test

import (
	"context"
	"errors"
	"fmt"
	"image/png"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	sqlsub "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/operations/monitoring"
)

// How long the shop of the picture runs well, and then without a relay and with a provider that loses
// answers.
const (
	well   = 5 * time.Minute
	broken = 7 * time.Minute
	// steadily is how often it is looked at.
	steadily = 5 * time.Second
)

// TestPicture takes 12 minutes to make docs/monitoring/dashboard.png, of a shop in real time.
func TestPicture(t *testing.T) {
	shop := newService(t, steadily, nil)
	w := watch(t, steadily, map[string]*service{"shop": shop, "ledger": keepAccounts(t)}, func(_ *testing.T, rules string) string { return rules })
	t.Log("Prometheus listens on", w.url)
	began := time.Now()
	stopRelay := shop.relay(accept)
	sweeper, err := consumer.NewSweeper(shop.store, consumer.SweeperConfig{Every: 2 * time.Minute, OnEvent: shop.metrics.Sweeper})
	require.NoError(t, err)
	shop.run(sweeper.Run)
	shop.takeWebhooks()
	shop.takeRequests()
	shop.takeOrders(began)
	shop.checkOut()
	loses := shop.charge()

	require.NoError(t, lasting(well)(t.Context()))
	stopRelay()
	loses.Store(true)
	require.NoError(t, lasting(broken)(t.Context()))
	photograph(t, w, well+broken, folder+"dashboard.png")
}

func photograph(t *testing.T, w *watcher, last time.Duration, path string) {
	t.Helper()
	board, err := monitoring.Read(folder + "dashboard.json")
	require.NoError(t, err)
	page := monitoring.Page{Board: board, Source: w.api, Last: last, Window: "30s"}
	for _, one := range board.Panels {
		if one.Panel != nil {
			var series int
			for _, query := range monitoring.Queries(*one.Panel, page.Window) {
				series += len(w.ask(query.Expr))
			}
			require.NotZero(t, series, "the panel %q is empty", *one.Panel.Title)
		}
	}
	dir := t.TempDir()
	drawn, err := os.Create(filepath.Join(dir, "page.html"))
	require.NoError(t, err)
	defer drawn.Close()
	require.NoError(t, page.Draw(t.Context(), drawn))
	width, height := page.Size()
	taken := filepath.Join(dir, "page.png")
	said, err := exec.CommandContext(t.Context(), "chromium", "--headless", "--disable-gpu", "--no-sandbox", "--disable-background-networking",
		"--hide-scrollbars", "--user-data-dir="+filepath.Join(dir, "profile"), fmt.Sprintf("--window-size=%d,%d", width, height),
		"--screenshot="+taken, "file://"+drawn.Name()).CombinedOutput()
	require.NoError(t, err, string(said))
	file, err := os.Open(taken)
	require.NoError(t, err)
	defer file.Close()
	picture, err := png.Decode(file)
	require.NoError(t, err)
	small, err := os.Create(path)
	require.NoError(t, err)
	require.NoError(t, shrink(small, picture))
	require.NoError(t, small.Close())
}

// takeOrders gets more at times, and some twice.
func (s *service) takeOrders(began time.Time) {
	orders := s.consumer(s.settings("orders"))
	last := news()
	s.often(40*time.Millisecond, func(ctx context.Context) {
		if tide := math.Sin(time.Since(began).Minutes()); rand.Float64() > 0.6+0.35*tide {
			return
		}
		if rand.Float64() > 0.04 {
			last = news()
		}
		deliver(ctx, orders, last, "{}", func(ctx context.Context) error {
			if rand.Float64() < 0.01 {
				return errors.New("warehouse is busy")
			}
			_ = lasting(time.Duration(2+rand.IntN(20)) * time.Millisecond)(ctx)
			return outbox.Append(ctx, s.store, outbox.Message{Topic: "billed", Key: news()[:2], Payload: []byte("{}")})
		})
	})
}

// Booked is an entry of an account.
type Booked struct {
	ID      string `json:"id" once:"key"`
	Account int    `json:"account" once:"order"`
	Closed  bool   `json:"closed" once:"same"`
}

// keepAccounts starts a service whose entries stay in order. Some fail and are deferred, and one for a closed account holds its key.
func keepAccounts(t *testing.T) *service {
	s, registry := &service{t: t, db: pgtest.Migrated(t)}, prometheus.NewRegistry()
	ledger := oncebox.New(oncebox.Pool(s.db.Pool, postgres.Config{Schema: s.db.Schema}), oncebox.Config{
		Broker:   sqlqueue.Broker{Create: true, Subscriber: sqlsub.Config{Schema: s.db.Schema}},
		Registry: registry, LookEvery: steadily, NoSignals: true, Logger: slog.New(slog.DiscardHandler),
	})
	oncebox.Handle(ledger, "accounts", "entries", func(ctx context.Context, _ pgx.Tx, entry Booked) error {
		switch {
		case entry.Closed:
			return dedup.Permanent(errors.New("the account is closed"))
		case rand.Float64() < 0.1:
			return errors.New("the account is locked")
		}
		return lasting(time.Duration(20+rand.IntN(200)) * time.Millisecond)(ctx)
	})
	ledger.Configure(func(c *oncebox.Settings) { c.Concurrency, c.Defer.OnDead = 4, consumer.HoldKey }, "accounts")
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	t.Cleanup(server.Close)
	s.address = server.Listener.Addr().String()
	s.run(func(ctx context.Context) error {
		if err := ledger.Run(ctx); ctx.Err() == nil {
			t.Error("the ledger has stopped:", err)
		}
		return nil
	})
	var sent int
	s.often(time.Second, func(ctx context.Context) {
		_ = pgx.BeginFunc(ctx, s.db.Pool, func(tx pgx.Tx) (err error) {
			for range 1 + rand.IntN(20) {
				sent++
				err = errors.Join(err, ledger.PublishTx(ctx, tx, "entries", Booked{ID: news(), Account: rand.IntN(400), Closed: sent%3000 == 0}))
			}
			return err
		})
	})
	return s
}

// checkOut has sagas, of which a few are undone.
func (s *service) checkOut() {
	type order struct{}
	done := saga.Local(func(context.Context, *order) error { return nil })
	checkout, err := saga.New(s.store, saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "reserve", Do: saga.Local(func(ctx context.Context, _ *order) error { return lasting(time.Second)(ctx) }), Compensate: done},
		{Name: "confirm", Do: saga.Local(func(context.Context, *order) error {
			if rand.Float64() < 0.1 {
				return dedup.Permanent(errors.New("sold out"))
			}
			return nil
		})},
	}})
	require.NoError(s.t, err)
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{OnEvent: s.metrics.Saga, Concurrency: 2}, checkout)
	require.NoError(s.t, err)
	s.run(runner.Run)
	s.often(time.Second, func(ctx context.Context) {
		_, _ = checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: news()}, order{})
	})
}

// charge pays by card. The answers of one call in fifty are lost when it is told so.
func (s *service) charge() (loses *atomic.Bool) {
	loses = new(atomic.Bool)
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{OnCharge: func(fakeprovider.Charge) {
		time.Sleep(time.Duration(40+rand.IntN(100)) * time.Millisecond)
	}})
	require.NoError(s.t, err)
	s.t.Cleanup(bank.Close)
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(s.t, err)
	payments := s.leased(s.store, consumer.LeasedConfig{Config: s.settings("payments"), Recovery: consumer.Manual()})
	s.often(often, func(ctx context.Context) {
		if loses.Load() && rand.Float64() < 0.02 {
			bank.Plan("", fakeprovider.LoseAnswer)
		}
		deliver(ctx, payments, news(), "{}", func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL+"/v1/charges", strings.NewReader("amount=100"))
			if err != nil {
				return err
			}
			answer, err := (&http.Client{Transport: transport}).Do(request)
			if err != nil {
				return err
			}
			return answer.Body.Close()
		})
	})
	return loses
}
