package clients_test

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-resty/resty/v2"
	"github.com/hashicorp/go-retryablehttp"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/memory"
)

// libraries send a request, each by its own rules for what is tried again, and when.
var libraries = map[string]func(*http.Request) (*http.Response, error){
	"go-retryablehttp": func(r *http.Request) (*http.Response, error) {
		client := retryablehttp.NewClient()
		client.Logger = nil
		return client.StandardClient().Do(r)
	},
	"resty": func(r *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(r.Body)
		answer, err := resty.New().SetRetryCount(3).R().SetDoNotParseResponse(true).SetHeaderMultiValues(r.Header).SetBody(body).Post(r.URL.String())
		return answer.RawResponse, err
	},
	// It repeats a request with an Idempotency-Key if the connection had been used before.
	"net/http": func(r *http.Request) (*http.Response, error) {
		client := http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}
		before, err := client.Head(r.URL.String())
		if err != nil {
			return nil, err
		}
		_ = before.Body.Close()
		return client.Do(r)
	},
}

// guarded is a shop with the guard's defaults. retried is closed when a request meets another at work.
func guarded(t *testing.T, place func(w http.ResponseWriter, r *http.Request, retried <-chan struct{})) *http.ServeMux {
	t.Helper()
	retried := make(chan struct{})
	meet := sync.OnceFunc(func() { close(retried) })
	context.AfterFunc(t.Context(), meet)
	guard, err := httpguard.New(memory.New(), httpguard.Config{
		Name: "orders", Scope: httpguard.Everyone, Recovery: consumer.SafeToRepeat(time.Hour), Logger: slog.New(slog.DiscardHandler),
		OnEvent: func(_ context.Context, event consumer.Event) {
			if event.Kind == consumer.EventBusy {
				meet()
			}
		},
	})
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("POST /orders", guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { place(w, r, retried) })))
	return mux
}

func TestLibraries_RetryWhileTheFirstTryIsAtWorkGetsItsAnswer(t *testing.T) {
	t.Parallel()
	for name, send := range libraries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var placed atomic.Int64
			server := httptest.NewUnstartedServer(nil)
			server.Config.Handler = guarded(t, func(w http.ResponseWriter, _ *http.Request, retried <-chan struct{}) {
				server.CloseClientConnections()
				<-retried
				placed.Add(1)
				w.WriteHeader(http.StatusCreated)
			})
			server.Start()
			t.Cleanup(server.Close)

			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/orders", strings.NewReader("a book"))
			require.NoError(t, err)
			r.Header.Set("Idempotency-Key", rand.Text())
			answer, err := send(r)
			require.NoError(t, err)
			defer answer.Body.Close()
			require.Equal(t, http.StatusCreated, answer.StatusCode)
			require.Equal(t, "true", answer.Header.Get(httpguard.ReplayedHeader))
			require.EqualValues(t, 1, placed.Load())
		})
	}
}
