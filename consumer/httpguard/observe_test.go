package httpguard_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestObserve_BlocksNothingAndTells(t *testing.T) {
	t.Parallel()
	seen := make(map[dedup.Verdict]int)
	var logged bytes.Buffer
	b := setup(t, func(config *httpguard.Config) {
		config.Mode, config.Logger = dedup.Observe, slog.New(slog.NewTextHandler(&logged, nil))
		config.OnEvent = func(_ context.Context, event consumer.Event) {
			if event.Kind == consumer.EventObserved {
				seen[event.Verdict]++
			}
		}
	})
	for range 2 {
		require.Equal(t, http.StatusTooManyRequests, b.send(order(otherKey, nil), b.answering(http.StatusTooManyRequests)).Code)
	}
	for range 2 {
		w := b.send(order(key, nil), b.charge)
		require.Equal(t, http.StatusCreated, w.Code)
		require.Empty(t, w.Header().Get("Idempotent-Replayed"))
	}
	b.send(order(key, target("/refunds", "")), b.charge)
	require.Equal(t, map[dedup.Verdict]int{dedup.Replay: 1, dedup.KeyReused: 1}, seen)

	b.store.takes = []error{store.ErrUnavailable, store.ErrUnavailable, store.ErrUnavailable, store.ErrUnavailable}
	b.send(order(key, nil), b.charge)
	b.send(order("guessable", nil), b.charge)
	b.charged(7)
	require.Contains(t, logged.String(), "code=key_invalid")
	require.NotContains(t, logged.String(), "guessable")
}

func TestGuard_RequestsOfNobodyDoNotFillTheLog(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	b := setup(t, func(config *httpguard.Config) { config.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
	for range 100 {
		r := order(key, nil)
		r.Header.Del("User")
		require.Equal(t, http.StatusForbidden, b.send(r, b.charge).Code)
	}
	require.Equal(t, 1, strings.Count(logged.String(), "\n"), logged.String())
	require.Contains(t, logged.String(), "nobody is signed in")
}

func TestObserve_EachHandlerHasASettlement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *httpguard.Config) { config.Mode, config.NewKeys = dedup.Observe, 1 })
		written := 0
		endpoint := func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, consumer.Settle(r.Context(), func(context.Context) error { written++; return nil }))
			time.Sleep(20 * time.Second) // longer than anybody waits for the store
			b.charge(w, r)
		}
		b.send(order(key, nil), endpoint)
		b.send(order(otherKey, nil), endpoint)    // one key too many
		b.send(order("guessable", nil), endpoint) // none that can be used
		b.charged(3)
		require.Equal(t, 3, written)
	})
}

func TestObserve_ASettlementThatFailsCutsTheConnection(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Mode = dedup.Observe })
	server := httptest.NewServer(b.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = consumer.Settle(r.Context(), func(context.Context) error { return errors.New("no such item") })
		b.charge(w, r)
	})))
	defer server.Close()
	answer, err := server.Client().Post(server.URL, "", nil)
	if err == nil {
		_ = answer.Body.Close()
	}
	require.ErrorIs(t, err, io.EOF)
}

func TestObserve_AnswersGoOutAsTheyAreWritten(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Mode = dedup.Observe })
	read := make(chan struct{})
	answer := b.serve(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "a")
		w.(http.Flusher).Flush()
		<-read
		_, _ = io.WriteString(w, "b")
	})()
	defer answer.Body.Close()
	var first [1]byte
	_, err := io.ReadFull(answer.Body, first[:])
	require.NoError(t, err)
	close(read)
	rest, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Equal(t, "ab", string(first[:])+string(rest))
}

func TestObserve_TheHandlerGetsTheBodyWhole(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.MaxBodyBytes, config.Mode = 10, dedup.Observe })
	long := bytes.Repeat([]byte("0123456789"), 10_000)
	b.send(order(key, with("text/plain", string(long))), func(_ http.ResponseWriter, r *http.Request) {
		got, err := io.ReadAll(r.Body)
		require.NoError(t, errors.Join(err, r.Body.Close()))
		require.True(t, bytes.Equal(long, got))
		b.charges.Add(1)
	})
	b.charged(1)
}

func TestObserve_TheHandlerHasNoTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *httpguard.Config) { config.Mode = dedup.Observe })
		written := 0
		b.send(order(key, nil), func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Hour)
			require.NoError(t, r.Context().Err())
			require.NoError(t, consumer.Settle(r.Context(), func(context.Context) error { written++; return nil }))
		})
		require.Equal(t, 1, written, "an answer without a status is 200")
	})
}

func TestObserve_ABodyThatBreaksOffDoesNotLookComplete(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Mode = dedup.Observe })
	var err error
	b.send(order(key, func(r *http.Request) { r.Body = io.NopCloser(iotest.TimeoutReader(r.Body)) }), func(_ http.ResponseWriter, r *http.Request) {
		_, err = io.ReadAll(r.Body)
	})
	require.ErrorIs(t, err, iotest.ErrTimeout)
}

func TestObserve_ALargeBodyIsReportedWithOrWithoutALength(t *testing.T) {
	t.Parallel()
	var told []string
	b := setup(t, func(config *httpguard.Config) {
		config.MaxBodyBytes, config.Mode = 10, dedup.Observe
		config.OnAnswer = func(_ context.Context, answered httpguard.Answered) { told = append(told, answered.How) }
	})
	for _, change := range []func(*http.Request){nil, func(r *http.Request) { r.ContentLength = -1 }} {
		b.send(order(key, change), func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	}
	require.Equal(t, []string{"body_too_large", "body_too_large"}, told)
}
