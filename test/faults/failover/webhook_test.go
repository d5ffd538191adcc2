package failover_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

func TestWebhook_EventIsStoredOnceWhileItsSenderWaits(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	config := db.Pool.Config()
	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // the proxy can't see a COMMIT that is prepared
	proxy, err := pgproxy.Start(config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	var connections atomic.Int64
	config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { connections.Add(1); return nil }
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	var last consumer.EventKind
	ingest, err := webhook.New(st, webhook.Config{
		Name: "gitlab", Topic: "pushes", Sender: webhook.GitLab("token"), Timeout: patience,
		OnEvent: func(_ context.Context, event consumer.Event) { last = event.Kind },
	})
	require.NoError(t, err)
	post := func(id string) int {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("{}"))
		r.Header.Set("X-Gitlab-Token", "token")
		r.Header.Set("Idempotency-Key", id)
		w := httptest.NewRecorder()
		ingest.ServeHTTP(w, r)
		return w.Code
	}
	require.Equal(t, http.StatusOK, post("before"))

	proxy.GoAway()
	connections.Store(0)
	answer := make(chan int, 1)
	go func() { answer <- post("while the database is away") }()
	require.Eventually(t, func() bool { return connections.Load() >= 10 || len(answer) > 0 }, patience, 10*time.Millisecond)
	proxy.ComeBack()
	require.Equal(t, http.StatusOK, <-answer)

	proxy.CutNext(pgproxy.Request)
	require.Equal(t, http.StatusOK, post("COMMIT is lost"))
	proxy.CutNext(pgproxy.Reply)
	require.Equal(t, http.StatusOK, post("the answer to COMMIT is lost"))
	require.Equal(t, consumer.EventDuplicate, last, "the next try finds the claim")
	require.EqualValues(t, 2, proxy.Cuts())

	var stored int
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM `+db.Schema+`.outbox`).Scan(&stored))
	require.Equal(t, 4, stored)
}
