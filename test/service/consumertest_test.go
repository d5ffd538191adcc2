package service_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/postgres"
)

func createTables(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, `CREATE TABLE invoice (order_id text, cents bigint CHECK (cents > 0))`)
	return err
}

func bill(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
	if _, err := tx.Exec(ctx, `INSERT INTO invoice VALUES ($1, $2)`, o.OrderID, o.Cents); err != nil {
		return err
	}
	return oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID})
}

func addHandlers(s *oncebox.Service[pgx.Tx]) {
	oncebox.Handle(s, "billing", "orders", bill)
	oncebox.Handle(s, "billing", "orders", nothing[OrderPaid])
}

func TestBilling_Survives(t *testing.T) {
	t.Parallel()
	server(t, consumertest.DSNVariable)
	db := consumertest.Postgres(t, createTables)
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		_, err := db.Pool.Exec(t.Context(), `TRUNCATE invoice`)
		require.NoError(t, err)
		s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{}), oncebox.Config{})
		addHandlers(s) // as main does
		return consumertest.Case{
			Harness: consumertest.Service(t, s, "billing", nil),
			Message: consumertest.Value(t, s, OrderPlaced{"o1", 100}),
			Changed: consumertest.Value(t, s, OrderPlaced{"o1", 99900}),
			Poison:  consumertest.Value(t, s, OrderPlaced{"o2", -1}),
			Effects: db.Rows(`SELECT order_id, cents FROM invoice`),
		}
	})
}

func TestPayments_Survives(t *testing.T) {
	t.Parallel()
	server(t, consumertest.DSNVariable)
	db := consumertest.Postgres(t, createTables)
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		_, err := db.Pool.Exec(t.Context(), `TRUNCATE invoice`)
		require.NoError(t, err)
		stripe := consumertest.NewProvider(t, provider.StripeV1(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("amount") == "none" {
				w.WriteHeader(http.StatusPaymentRequired)
			}
		}))
		transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: stripe.Transport()})
		require.NoError(t, err)
		s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{}), oncebox.Config{})
		oncebox.HandleLeased(s, "payments", "orders", consumer.SafeToRepeat(time.Hour), chargeThrough(transport),
			func(ctx context.Context, tx pgx.Tx, o OrderPlaced, _ int) error { return bill(ctx, tx, o) })
		return consumertest.Case{
			Harness: consumertest.Service(t, s, "payments", stripe),
			Message: consumertest.Value(t, s, OrderPlaced{"o1", 100}),
			Changed: consumertest.Value(t, s, OrderPlaced{"o1", 99900}),
			Poison:  consumertest.Value(t, s, OrderPlaced{"o2", -1}),
			Effects: db.Rows(`SELECT order_id, cents FROM invoice`),
		}
	})
}

func chargeThrough(transport http.RoundTripper) func(context.Context, OrderPlaced) (int, error) {
	return func(ctx context.Context, o OrderPlaced) (int, error) {
		form := "amount=some"
		if o.Cents < 0 {
			form = "amount=none"
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/v1/charges", strings.NewReader(form))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return 0, provider.Mark(ctx, err)
		}
		if err := answer.Body.Close(); err != nil || answer.StatusCode != http.StatusOK {
			return 0, provider.Mark(ctx, errors.New("declined"))
		}
		return answer.StatusCode, nil
	}
}
