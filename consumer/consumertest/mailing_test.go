package consumertest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/memory"
)

type signedUp struct {
	User string `json:"user" once:"key"`
	Plan string `json:"plan" once:"same"`
}

const mailURL = "http://127.0.0.1:1/emails"

// addMailing is the example of docs/payments.md.
func addMailing(s *oncebox.Service[*memory.Tx], base http.RoundTripper) error {
	transport, err := provider.NewTransport(provider.IdempotencyKey("mail", 24*time.Hour), provider.TransportConfig{Base: base})
	if err != nil {
		return err
	}
	client := &http.Client{Transport: transport}
	welcome := func(ctx context.Context, e signedUp) (string, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, mailURL, strings.NewReader(e.User))
		if err != nil {
			return "", err
		}
		answer, err := client.Do(request)
		if err != nil {
			return "", provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		if answer.StatusCode >= 300 {
			return "", provider.Mark(ctx, fmt.Errorf("send e-mail: status %d", answer.StatusCode))
		}
		return "sent", nil
	}
	oncebox.HandleLeased(s, "mailing", "users", consumer.SafeToRepeat(23*time.Hour), welcome, nil)
	return nil
}

func TestIdempotencyKey_SendsOneMailThroughCrashesAndLostAnswers(t *testing.T) {
	t.Parallel()
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		t.Helper()
		var sent []string
		mail := consumertest.NewProvider(t, provider.IdempotencyKey("mail", 24*time.Hour), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			to, _ := io.ReadAll(r.Body)
			if string(to) == "bounces" {
				w.WriteHeader(http.StatusPaymentRequired)
				return
			}
			sent = append(sent, string(to))
		}))
		s := oncebox.New(oncebox.On(memory.Backend{Store: memory.New()}), oncebox.Config{})
		require.NoError(t, addMailing(s, mail.Transport()))
		return consumertest.Case{
			Harness: consumertest.Service(t, s, "mailing", mail),
			Message: consumertest.Value(t, s, signedUp{"ann", "free"}),
			Changed: consumertest.Value(t, s, signedUp{"ann", "team"}),
			Poison:  consumertest.Value(t, s, signedUp{"bounces", "free"}),
			Effects: func() any { return strings.Join(sent, " ") },
		}
	})
}

func TestIdempotencyKey_NeedsANameAndAWindow(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, provider.IdempotencyKey("", time.Hour).Validate(), "Name")
	require.ErrorContains(t, provider.IdempotencyKey("mail", -time.Hour).Validate(), "Window")
	require.NoError(t, provider.IdempotencyKey("mail", time.Minute).Validate())
}
