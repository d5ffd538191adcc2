package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/plutov/paypal/v4"
	"github.com/stretchr/testify/require"
	"github.com/stripe/stripe-go/v85"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// scripted is a provider that answers from a script, and then with success. An answer is a status and a body; "drop" closes
// the connection, and "cut" does so within the body.
type scripted struct {
	url    string
	mu     sync.Mutex // guards the rest
	script []string
	keys   []string // of each call, in its header
	bodies []string
}

func startScripted(t *testing.T, header string, script ...string) *scripted {
	m := &scripted{script: script}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/v1/oauth2/token" && r.Header.Get(header) == "" {
			fmt.Fprint(w, `{"access_token": "token", "expires_in": 3600}`)
			return
		}
		var status int
		answer := m.next(r.Header.Get(header), string(body))
		if _, err := fmt.Sscan(answer, &status); err == nil {
			if status == http.StatusInternalServerError { // as Stripe marks one that it has stored
				w.Header().Set("Stripe-Should-Retry", "false")
			}
			http.Error(w, answer[len("200"):], status)
			return
		}
		if answer == "cut" {
			w.Header().Set("Content-Length", "100")
			fmt.Fprint(w, `{"id":`)
			_ = http.NewResponseController(w).Flush()
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *scripted) next(key, body string) (answer string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys, m.bodies = append(m.keys, key), append(m.bodies, body)
	if len(m.script) == 0 {
		return `200 {"id": "id_1", "status": "succeeded"}`
	}
	answer, m.script = m.script[0], m.script[1:]
	return answer
}

// seen returns the number of calls, and their keys without repetitions.
func (m *scripted) seen() (calls int, keys []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.keys), slices.Compact(slices.Clone(m.keys))
}

// deliver hands one message to a leased consumer until it is acked, and once more. It returns the record.
func deliver(t *testing.T, handler func(ctx context.Context) error) store.RecordState {
	t.Helper()
	st := memory.New()
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{
			Name: "payments", Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler),
			NackDelay: time.Millisecond,
		},
		Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	handle := payments.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handler(msg.Context()) })
	for acks, deliveries := 0, 0; acks < 2; deliveries++ {
		require.Less(t, deliveries, 10)
		if _, err := handle(message.NewMessage("order-1", nil)); err == nil {
			acks++
		}
	}
	claim, err := dedup.NewClaimID("payments", dedup.Key{Scope: dedup.Global, ID: "order-1"})
	require.NoError(t, err)
	record, err := st.FindRecord(t.Context(), claim)
	require.NoError(t, err)
	return record
}

// ending is "completed", or the class of the record's failure.
func ending(record store.RecordState) dedup.Class {
	if record.Record.Status == dedup.Completed {
		return completed
	}
	return record.Record.Failure
}

const completed dedup.Class = "completed"

func TestStripeGo_SendsOneKeyThroughItsRetriesAndRedeliveries(t *testing.T) {
	t.Parallel()
	const gateway, limited = "504 Gateway Timeout", `429 {"error": {"type": "rate_limit_error"}}`
	for name, one := range map[string]struct {
		script  []string
		retries int64
		calls   int
		ends    dedup.Class
	}{
		"the SDK retries": {[]string{"drop"}, 1, 2, completed},
		"lost answers":    {[]string{"drop", "cut", gateway}, 0, 4, completed},
		"a rate limit":    {[]string{limited}, 0, 2, completed},
		"a declined card": {[]string{"402 " + declined}, 1, 1, dedup.ClassPermanent},
		"a stored error":  {[]string{`500 {"error": {"type": "api_error"}}`}, 0, 1, dedup.ClassIndeterminate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mock := startScripted(t, "Idempotency-Key", one.script...)
			config := fakeAt(mock.url)
			config.MaxNetworkRetries = stripe.Int64(one.retries)
			client, err := newStripe("sk_test_dummy", config)
			require.NoError(t, err)
			record := deliver(t, func(ctx context.Context) error {
				_, err := till{client}.charge(ctx, orders()[0])
				return err
			})
			calls, keys := mock.seen()
			require.Equal(t, []any{one.ends, one.calls, []string{record.Calls[0].Key}}, []any{ending(record), calls, keys})
			require.Equal(t, "12.00 EUR", record.Calls[0].Amount.String())
		})
	}
}

func TestStripeGo_EachStepHasItsKey(t *testing.T) {
	t.Parallel()
	mock := startScripted(t, "Idempotency-Key")
	client, err := newStripe("sk_test_dummy", fakeAt(mock.url))
	require.NoError(t, err)
	refund := &stripe.RefundCreateParams{PaymentIntent: stripe.String("pi_1"), Amount: stripe.Int64(500)}
	record := deliver(t, func(ctx context.Context) error {
		for _, step := range []string{"shipping", "gift wrap"} {
			if _, err := client.V1Refunds.Create(provider.WithStep(ctx, step), refund); err != nil {
				return provider.Mark(ctx, err)
			}
		}
		return nil
	})
	_, keys := mock.seen()
	require.Equal(t, []any{completed, 2}, []any{ending(record), len(keys)})
}

func newPayPal(t *testing.T, address string) *paypal.Client {
	transport, err := provider.NewTransport(provider.PayPalOrdersV2(), provider.TransportConfig{})
	require.NoError(t, err)
	client, err := paypal.NewClient("id", "secret", address)
	require.NoError(t, err)
	client.SetHTTPClient(&http.Client{Transport: transport})
	return client
}

func TestPayPal_OneClientFollowsTheRulesOfEachAPI(t *testing.T) {
	t.Parallel()
	capture := func(ctx context.Context, client *paypal.Client) error {
		_, err := client.CaptureOrderWithPaypalRequestId(ctx, "5O190127TN364715T", paypal.CaptureOrderRequest{}, time.Now().String(), nil)
		return err
	}
	refund := func(ctx context.Context, client *paypal.Client) error {
		_, err := client.RefundCapture(ctx, "2GG279541U471931P", paypal.RefundCaptureRequest{})
		return err
	}
	payout := func(named bool) func(context.Context, *paypal.Client) error {
		return func(ctx context.Context, client *paypal.Client) (err error) {
			var header paypal.SenderBatchHeader
			if named {
				header.SenderBatchID, _ = provider.Reference(ctx)
			}
			_, err = client.CreatePayout(ctx, paypal.Payout{SenderBatchHeader: &header})
			return err
		}
	}
	issue := func(name string) []string {
		return []string{`422 {"name": "UNPROCESSABLE_ENTITY", "details": [{"issue": "` + name + `"}]}`}
	}
	for name, one := range map[string]struct {
		call   func(context.Context, *paypal.Client) error
		script []string
		calls  int
		ends   dedup.Class
	}{
		"a capture after lost answers":  {capture, []string{"cut", "504 Gateway Timeout"}, 3, completed},
		"a declined capture":            {capture, issue("INSTRUMENT_DECLINED"), 1, dedup.ClassPermanent},
		"a refund after a lost answer":  {refund, []string{"drop"}, 2, completed},
		"a payout with a batch id":      {payout(true), []string{"504 Gateway Timeout"}, 2, completed},
		"a payout without is sent once": {payout(false), []string{"504 Gateway Timeout"}, 1, dedup.ClassIndeterminate},
		"also if its connection breaks": {payout(false), []string{"drop"}, 1, dedup.ClassIndeterminate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mock := startScripted(t, "PayPal-Request-Id", one.script...)
			client := newPayPal(t, mock.url)
			record := deliver(t, func(ctx context.Context) error {
				return provider.Mark(ctx, one.call(provider.WithAmount(ctx, 1200, "USD"), client))
			})
			require.Len(t, record.Calls, 1, "the token request is no call")
			calls, keys := mock.seen()
			require.Equal(t, []any{one.ends, one.calls, []string{record.Calls[0].Key}}, []any{ending(record), calls, keys})
			require.Equal(t, "12.00 USD", record.Calls[0].Amount.String())
			require.Equal(t, strings.Repeat(mock.bodies[0], calls), strings.Join(mock.bodies, ""))
		})
	}
}
