package consumer_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// The order is charged under one key, however often the handler runs, and booked when that is recorded.
func ExampleNewLeased() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		panic(err)
	}
	samePayment, err := consumer.JSONFingerprint(dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "cents"}}})
	if err != nil {
		panic(err)
	}

	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), Fingerprint: samePayment},
		Recovery: consumer.SafeToRepeat(23 * time.Hour), // or Reconcile(ask), Manual(), Abandon()
	})
	if err != nil {
		panic(err)
	}
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		panic(err)
	}
	client := &http.Client{Transport: transport} // for the provider's SDK

	pay := func(msg *message.Message) error {
		if err := charge(msg.Context(), client, msg); err != nil {
			return provider.Mark(msg.Context(), err) // declined: permanent; in flight: later; …
		}
		return consumer.Settle(msg.Context(), func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx) // the transaction that records the success
			if err != nil {
				return err
			}
			_, err = tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, msg.Metadata.Get("order_id"))
			return err
		})
	}

	// With a router it is AddConsumerHandler("payments", "orders", sub, pay).AddMiddleware(payments.Middleware).
	handle := payments.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, pay(msg) })
	for range 2 {
		order := message.NewMessage("", []byte(`{"cents": 1250}`))
		order.Metadata.Set("order_id", "o1")
		if _, err := handle(order); err != nil {
			panic(err)
		}
	}
}

// charge stands for a call of the SDK. It needs the handler's context.
func charge(ctx context.Context, client *http.Client, order *message.Message) error {
	form := url.Values{"amount": {"1250"}, "currency": {"eur"}, "metadata[order]": {order.Metadata.Get("order_id")}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("STRIPE_URL")+"/v1/payment_intents", strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	return nil
}

func TestExampleNewLeased_ChargesAnOrderThatComesTwiceOnce(t *testing.T) {
	charges := 0
	stripe := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") != "" {
			charges++
		}
		_, _ = w.Write([]byte(`{"id": "pi_1"}`))
	}))
	defer stripe.Close()
	t.Setenv("STRIPE_URL", stripe.URL)
	conn := pgtest.Example(t, `CREATE TABLE invoice (order_id text)`, ExampleNewLeased)
	var invoices int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM invoice`).Scan(&invoices))
	require.Equal(t, []int{1, 1}, []int{charges, invoices})
}
