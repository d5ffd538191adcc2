package httpguard_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store"
)

// secrets has one header that may be stored.
func secrets() http.Header {
	header := http.Header{"connection": {"close, x-hop", "X-OTHER-HOP"}, "x-kept": {"1"}}
	for _, name := range []string{
		"set-cookie", "SET-COOKIE", "Authorization", "proxy-authenticate", "Proxy-Authorization", "Authentication-Info", "TE",
		"keep-alive", "X-Hop", "x-other-hop", "X-CSRF-Token", http.TrailerPrefix + "set-cookie", http.TrailerPrefix + "X-Csrf-Token",
	} {
		header[name] = []string{"secret"}
	}
	return header
}

func TestMiddleware_SecretsAreNotStoredHoweverTheyAreSpelled(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.OmitHeaders = []string{"x-csrf-TOKEN"} })
	first := b.send(order(key, nil), func(w http.ResponseWriter, _ *http.Request) {
		for name, values := range secrets() {
			w.Header()[name] = values
		}
		w.WriteHeader(http.StatusCreated)
	})
	require.Equal(t, secrets(), first.Header())
	require.Equal(t, map[string][]string{"x-kept": {"1"}}, b.record(key).Answer.Header)
}

func TestMiddleware_SecretsThatWereStoredAreNotReplayed(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) {
		config.OmitHeaders = []string{"X-Csrf-Token"}
		config.Recovery = consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return consumer.TookEffect(store.Answer{Code: http.StatusCreated, Header: secrets()}, "found"), nil
		}))
	})
	b.send(order(key, nil), b.answering(http.StatusBadGateway))
	for range 2 {
		require.Equal(t, http.Header{"x-kept": {"1"}, "Idempotent-Replayed": {"true"}}, b.send(order(key, nil), b.charge).Header())
	}
}
