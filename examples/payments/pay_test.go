package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/memory"
)

// tables is a transaction that notes which tables get a row.
type tables struct {
	pgx.Tx
	written string
}

func (tx *tables) Exec(_ context.Context, insert string, _ ...any) (pgconn.CommandTag, error) {
	tx.written += strings.Fields(insert)[2]
	return pgconn.CommandTag{}, nil
}

const declined = `{"error": {"type": "card_error", "code": "card_declined", "payment_intent": {"id": "pi_1", "client_secret": "pi_1_secret_2"}}}`

func TestStripe_OnlyAPaymentThatHasSucceededIsBooked(t *testing.T) {
	t.Parallel()
	for status, want := range map[string]string{
		"succeeded":       "invoice",
		"requires_action": "awaited_payment", "processing": "awaited_payment", "requires_capture": "awaited_payment",
		"requires_payment_method": "", "canceled": "", "declined": "",
	} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			references := make(chan string, 10)
			mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				references <- r.PostFormValue("metadata[reference]")
				if status == "declined" {
					http.Error(w, declined, http.StatusPaymentRequired)
					return
				}
				fmt.Fprintf(w, `{"id": "pi_1", "object": "payment_intent", "status": %q}`, status)
			}))
			defer mock.Close()
			client, err := newStripe("sk_test_dummy", fakeAt(mock.URL))
			require.NoError(t, err)
			payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
				Config:   consumer.Config{Name: "payments", Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler)},
				Recovery: consumer.SafeToRepeat(23 * time.Hour),
			})
			require.NoError(t, err)

			var tx tables
			var failure error
			handle := payments.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				payment, err := till{client}.charge(msg.Context(), orders()[0])
				if failure = err; err != nil {
					return nil, err
				}
				return nil, book(msg.Context(), &tx, orders()[0], payment)
			})
			for range 2 {
				_, err := handle(message.NewMessage("order-1", nil))
				require.NoError(t, err)
			}
			require.Equal(t, want, tx.written)
			require.Len(t, references, 1)
			require.NotEmpty(t, <-references)
			require.NotContains(t, fmt.Sprint(failure), "pi_1_secret_2")
		})
	}
}
