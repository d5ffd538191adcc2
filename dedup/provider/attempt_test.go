package provider_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

func amount(of int64) provider.AttemptConfig {
	return provider.AttemptConfig{Operation: "create payment", Parameters: map[string]dedup.Value{"amount": dedup.Int(of)}}
}

func TestAttempt_KeyInTheBodyChargesOnce(t *testing.T) {
	t.Parallel()
	for _, profile := range []provider.Profile{provider.Square(), provider.Braintree()} {
		profile.Window, profile.Margin = time.Hour, time.Minute
		fake, err := fakeprovider.Start(profile, fakeprovider.Config{})
		require.NoError(t, err)
		t.Cleanup(fake.Close)
		kept := newLedger()
		pay := func() provider.Outcome {
			ctx := provider.WithIntent(t.Context(), intent(kept))
			attempt, err := provider.Begin(ctx, profile, amount(1200))
			require.NoError(t, err)
			defer func() { require.NoError(t, attempt.End(ctx, provider.Unknown)) }()
			body := fmt.Sprintf(`{"intent":"order-1","input":{%q:%q}}`, profile.Field, attempt.Key())
			answer, err := http.Post(fake.URL, "application/json", strings.NewReader(body))
			if err != nil {
				return provider.Unknown
			}
			defer answer.Body.Close()
			said, err := io.ReadAll(answer.Body)
			require.NoError(t, err)
			outcome := profile.Classify(answer.StatusCode, answer.Header, said)
			require.NoError(t, attempt.End(ctx, outcome))
			return outcome
		}
		fake.Plan("order-1", fakeprovider.LoseAnswer)
		require.Equal(t, provider.Unknown, pay())
		require.Equal(t, provider.Completed, pay())
		require.Equal(t, []provider.Outcome{provider.Unknown, provider.Completed}, kept.ended, "the first End counts")
		require.Equal(t, map[string]int{"order-1": 1}, fake.Charges())
	}
}

func TestAttempt_ABankGetsOne(t *testing.T) {
	t.Parallel()
	kept := newLedger()
	first, err := provider.Begin(provider.WithIntent(t.Context(), intent(kept)), provider.BankTransfer(), amount(1200))
	require.NoError(t, err)
	require.Len(t, first.Key(), 26) // and the process dies
	ctx := provider.WithIntent(t.Context(), intent(kept))
	_, err = provider.Begin(ctx, provider.BankTransfer(), amount(1200))
	require.ErrorIs(t, err, provider.ErrWindowOver)
	require.True(t, provider.Unsettled(ctx))
}

func TestAttempt_IsRefusedBeforeTheLedgerIsAsked(t *testing.T) {
	t.Parallel()
	kept := newLedger()
	ctx := provider.WithIntent(t.Context(), intent(kept))
	for want, begin := range map[string]func() (*provider.Attempt, error){
		"no intent": func() (*provider.Attempt, error) {
			return provider.Begin(t.Context(), provider.Square(), amount(1))
		},
		"Ledger: missing": func() (*provider.Attempt, error) {
			return provider.Begin(provider.WithIntent(t.Context(), intent(nil)), provider.Square(), amount(1))
		},
		"Name: is empty": func() (*provider.Attempt, error) { return provider.Begin(ctx, provider.Profile{}, amount(1)) },
		"operation: is empty": func() (*provider.Attempt, error) {
			return provider.Begin(ctx, provider.Square(), provider.AttemptConfig{})
		},
		"Parameters: ": func() (*provider.Attempt, error) {
			return provider.Begin(ctx, provider.Square(), provider.AttemptConfig{Operation: "pay"})
		},
	} {
		_, err := begin()
		require.ErrorContains(t, err, want)
	}
	require.Empty(t, kept.opened)
}

func TestAttempt_KeptKeyThatDoesNotFitIsNotUsedAndNotShown(t *testing.T) {
	t.Parallel()
	kept := newLedger()
	ctx := provider.WithIntent(t.Context(), intent(kept))
	first, err := provider.Begin(ctx, provider.Square(), amount(1))
	require.NoError(t, err)
	require.NoError(t, first.End(ctx, provider.Rejected))
	for name, made := range kept.calls {
		made.Key = "hush\r\nX-Injected: yes"
		kept.calls[name] = made
	}
	_, err = provider.Begin(ctx, provider.Square(), amount(1))
	require.ErrorContains(t, err, "kept key: key has a character")
	require.NotContains(t, err.Error(), "hush")
	require.False(t, provider.Unsettled(ctx))
}

func TestFormatting_ShowsNoKeyAndNoSecret(t *testing.T) {
	t.Parallel()
	kept := newLedger()
	ctx := provider.WithStep(provider.WithIntent(t.Context(), intent(kept)), "deposit")
	attempt, err := provider.Begin(ctx, provider.Square(), amount(1))
	require.NoError(t, err)
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Secret: secret})
	require.NoError(t, err)
	call := kept.opened[0]
	for want, value := range map[string]any{
		"square: deposit: create payment": call, "transport to stripe-v1": transport,
	} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x"} {
			require.Equal(t, want, fmt.Sprintf(verb, value))
		}
	}
	require.Equal(t, call.String(), fmt.Sprintf("%+v", attempt))

	var logged strings.Builder
	slog.New(slog.NewJSONHandler(&logged, nil)).Info("", "call", call)
	require.Contains(t, logged.String(), `"call":"square: deposit: create payment"`)
}
