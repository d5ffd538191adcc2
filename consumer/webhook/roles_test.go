package webhook_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestNew_NamesAStoreWithoutTransactions(t *testing.T) {
	t.Parallel()
	const token = "a token that is long enough to be one"
	var log bytes.Buffer
	config := webhook.Config{Name: "gitlab", Topic: "pushes", Sender: webhook.GitLab(token), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	full := memory.New()
	st := struct {
		store.Base
		store.NoTransactions
		store.Appender
	}{Base: full, Appender: full}
	_, err := webhook.New(st, config)
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, "new webhook: store: has no transactions (store.NoTransactions)")

	hidden, err := webhook.New(struct{ webhook.Store }{st}, config)
	require.NoError(t, err)
	request, answer := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{}`)), httptest.NewRecorder()
	request.Header.Set("X-Gitlab-Token", token)
	request.Header.Set("Idempotency-Key", "1")
	hidden.ServeHTTP(answer, request)
	require.Equal(t, http.StatusServiceUnavailable, answer.Code)
	require.Contains(t, log.String(), "store has no transactions (store.NoTransactions)")
	require.Contains(t, log.String(), "use a store with transactions")
	require.NotContains(t, log.String(), "NewLeased")
}
