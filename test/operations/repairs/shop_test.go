package repairs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	sqlsub "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

type OrderPlaced struct {
	ID string `once:"key,nofingerprint"`
}

// bank charges each call, also a repeated one. A payment has the ID of its order.
type bank struct {
	url string

	mu   sync.Mutex // guards rows
	rows []payments.Row
}

func openBank(t *testing.T) *bank {
	b := new(bank)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.charge(r.Header.Get("Order"), r.Header.Get("Reference"))
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *bank) charge(order, reference string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rows = append(b.rows, payments.Row{Object: order, References: []string{payments.Name(reference)}, Kind: payments.Payment, State: payments.Done})
}

func (b *bank) charged() (orders []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, row := range b.rows {
		orders = append(orders, row.Object)
	}
	return orders
}

func (b *bank) export(t *testing.T) *compare.Export {
	b.mu.Lock()
	defer b.mu.Unlock()
	export, err := compare.NewExport(t.Context(), func(add func(payments.Row) error) (_ payments.Summary, err error) {
		for _, row := range b.rows {
			err = errors.Join(err, add(row))
		}
		return payments.Summary{Rows: len(b.rows)}, err
	})
	require.NoError(t, err)
	return export
}

// shop is a database, whose service pays each order at a bank.
type shop struct {
	t        *testing.T
	db       *pgtest.DB
	store    *roles.Store
	bank     *bank
	producer brokers.Broker
}

func openShop(t *testing.T) *shop {
	s := &shop{t: t, db: pgtest.Migrated(t), bank: openBank(t)}
	backend, err := postgres.New(s.db.Pool, postgres.Config{Schema: s.db.Schema})
	require.NoError(t, err)
	s.store = roles.Of(backend)
	s.producer, err = brokers.Open(t.Context(), brokers.SQL, brokers.Addresses{Postgres: s.db.DSN})
	require.NoError(t, err)
	t.Cleanup(s.producer.Close)
	require.NoError(t, s.producer.Make(t.Context(), "orders"))
	return s
}

func (s *shop) start() (stop func()) {
	transport, err := provider.NewTransport(provider.Adyen(), provider.TransportConfig{})
	require.NoError(s.t, err)
	service := oncebox.New(oncebox.Pool(s.db.Pool, postgres.Config{Schema: s.db.Schema}), oncebox.Config{
		NoSignals: true, NoMetrics: true, Broker: sqlqueue.Broker{Subscriber: sqlsub.Config{Schema: "public"}}, Logger: slog.New(slog.DiscardHandler),
	})
	oncebox.HandleLeased(service, "paying", "orders", consumer.SafeToRepeat(time.Hour), func(ctx context.Context, order OrderPlaced) (string, error) {
		reference, err := provider.Reference(ctx)
		if err != nil {
			return "", err
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.bank.url+"/payments", http.NoBody)
		if err != nil {
			return "", err
		}
		request.Header = http.Header{"Order": {order.ID}, "Reference": {reference}}
		answer, err := (&http.Client{Transport: transport}).Do(request)
		if err != nil {
			return "", provider.Mark(ctx, err)
		}
		return reference, answer.Body.Close()
	}, func(context.Context, pgx.Tx, OrderPlaced, string) error { return nil })

	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(s.t, service.Run(ctx)) })
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

func (s *shop) send(orders ...string) {
	for _, id := range orders {
		placed := brokers.Message{Headers: map[string]string{"name": "OrderPlaced"}, Payload: []byte(`{"ID":"` + id + `"}`)}
		require.NoError(s.t, s.producer.Publish(s.t.Context(), "orders", placed))
	}
}

// lose deletes the record of the latest payment, as a restore from an earlier backup does.
func (s *shop) lose() {
	const latest = ` WHERE claim_id = (SELECT claim_id FROM %[1]s.idempotency_store ORDER BY created_at DESC LIMIT 1);`
	_, err := s.db.Pool.Exec(s.t.Context(), fmt.Sprintf(`DELETE FROM %[1]s.provider_key`+latest+`DELETE FROM %[1]s.idempotency_store`+latest, s.db.Schema))
	require.NoError(s.t, err)
}

// settle waits until the stream is read, and the bank has so many payments, and no record is in progress.
func (s *shop) settle(charges int) {
	s.t.Helper()
	await.True(s.t, time.Minute, 50*time.Millisecond, func() bool {
		require.False(s.t, s.t.Failed(), "the service has ended")
		groups, _, err := s.store.Grouping.StreamGroups(s.t.Context())
		require.NoError(s.t, err)
		if len(groups) != 1 || groups[0].Unread > 0 || len(s.bank.charged()) < charges {
			return false
		}
		open, err := s.store.RecordLister.ListRecords(s.t.Context(), store.RecordQuery{Which: store.ChooseProcessing}, 1)
		require.NoError(s.t, err)
		return len(open) == 0
	}, "the service has not made %d payments", charges)
}
