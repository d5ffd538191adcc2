package consumertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestPay_Survives(t *testing.T) {
	t.Parallel()
	db := consumertest.Postgres(t, createTables)
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		_, err := db.Pool.Exec(t.Context(), `TRUNCATE invoice`)
		require.NoError(t, err)
		stripe := consumertest.NewProvider(t, provider.StripeV1(), http.HandlerFunc(succeed))
		return consumertest.Case{
			Harness: consumertest.NewLeased(t, db.Store, paying(), stripe, pay(stripe.Transport())),
			Message: placed("o1", 100),
			Changed: placed("o1", 99900),
			Poison:  placed("o2", -1),
			Effects: db.Rows(`SELECT order_id, cents FROM invoice`),
		}
	})
}

func TestSurvives_ADeclinedChargeIsNoEffect(t *testing.T) {
	t.Parallel()
	declining := func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("amount") == "666" {
			http.Error(w, `{"error": {"type": "card_error"}}`, http.StatusPaymentRequired)
			return
		}
		succeed(w, r)
	}
	db := consumertest.Postgres(t, createTables)
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		_, err := db.Pool.Exec(t.Context(), `TRUNCATE invoice`)
		require.NoError(t, err)
		stripe := consumertest.NewProvider(t, provider.StripeV1(), http.HandlerFunc(declining))
		return consumertest.Case{
			Harness: consumertest.NewLeased(t, db.Store, paying(), stripe, pay(stripe.Transport())),
			Message: placed("o1", 100), Changed: placed("o1", 99900), Poison: placed("o2", 666),
		}
	})
}

// succeed answers as the provider does to a charge.
func succeed(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `{"id": "ch_1", "status": "succeeded"}`)
}

// paying is the consumer's configuration.
func paying() consumer.LeasedConfig {
	return consumer.LeasedConfig{Config: billing(), Recovery: consumer.SafeToRepeat(20 * time.Hour)}
}

// pay makes the handler. base is the way to the provider: nil for http.DefaultTransport, as in production.
func pay(base http.RoundTripper) func(msg *message.Message) error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: base})
	if err != nil {
		panic(err)
	}
	return payWith(&http.Client{Transport: transport})
}

func payWith(client *http.Client) func(msg *message.Message) error {
	return func(msg *message.Message) error {
		ctx := msg.Context()
		var placed order
		if err := json.Unmarshal(msg.Payload, &placed); err != nil || placed.Cents <= 0 {
			return dedup.Permanent(errors.New("an order without an amount"))
		}
		if err := charge(ctx, client, placed); err != nil {
			return provider.Mark(ctx, err)
		}
		return consumer.Settle(ctx, func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err != nil {
				return err
			}
			_, err = tx.Exec(ctx, `INSERT INTO invoice (order_id, cents) VALUES ($1, $2)`, placed.ID, placed.Cents)
			return err
		})
	}
}

// charge does what the provider's SDK would.
func charge(ctx context.Context, client *http.Client, placed order) error {
	form := strings.NewReader(fmt.Sprintf("amount=%d&currency=eur", placed.Cents))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://api.stripe.com/v1/charges", form)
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
		return fmt.Errorf("charge: %s", answer.Status)
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}
