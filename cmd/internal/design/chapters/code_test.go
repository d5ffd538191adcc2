package chapters_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/memory"
)

// code is what a section has in a language.
func code(section document.Section, language string) (found []string) {
	for _, block := range section.Blocks {
		blocks := []document.Block{block}
		if figure, is := block.(document.Figure); is {
			blocks = figure.Beside
		}
		for _, one := range blocks {
			if one, is := one.(document.Code); is && one.Language == language {
				found = append(found, one.Text)
			}
		}
	}
	return found
}

func TestFingerprints_TheAnswerToAReusedKeyIsTheGuardsOwn(t *testing.T) {
	t.Parallel()
	guard, err := httpguard.New(memory.New(), httpguard.Config{
		Name: "orders", Scope: httpguard.Everyone, Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	orders := guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }))
	var got *httptest.ResponseRecorder
	for _, order := range []string{"book", "lamp"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", strings.NewReader(order))
		r.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
		got = httptest.NewRecorder()
		orders.ServeHTTP(got, r)
	}
	shown := code(section(t, shop(nil), "fingerprints"), "http")
	require.Len(t, shown, 1)
	head, body, _ := strings.Cut(shown[0], "\n\n")
	require.Equal(t, "HTTP/1.1 422 Unprocessable Entity\nContent-Type: "+got.Header().Get("Content-Type"), head)
	require.Equal(t, http.StatusUnprocessableEntity, got.Code)
	require.JSONEq(t, got.Body.String(), body)
	require.True(t, json.Valid([]byte(body)))
}

func TestFingerprints_AReusedKeyGetsTheConfiguredStatus(t *testing.T) {
	t.Parallel()
	written := shop(func(f *design.Facts) { action(t, f, "orders").ReusedStatus = known(http.StatusConflict) })
	require.Contains(t, strings.Join(code(section(t, written, "fingerprints"), "http"), ""), `"title": "Conflict", "status": 409`)
	require.Contains(t, read(t, written, "tests"), "409, revealing nothing")
}

func TestRequests_ATakeoverIsWhatTheStoreDoes(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../../../../store/postgres/internal/records/records.go")
	require.NoError(t, err)
	inOneLine := strings.Join(strings.Fields(string(source)), " ")
	var tables strings.Builder
	require.NoError(t, migrations.Print(&tables, migrations.Options{}))
	require.Contains(t, tables.String(), "CHECK ((status = 'PROCESSING') = (completed_at IS NULL))")
	require.Contains(t, inOneLine, "const inProgress = `completed_at IS NULL`")
	inOneLine = strings.ReplaceAll(inOneLine, "` + inProgress + `", "status = 'PROCESSING'")
	for _, part := range strings.Split(code(section(t, shop(nil), "requests"), "sql")[0], "…") {
		require.Contains(t, inOneLine, strings.Join(strings.Fields(part), " "))
	}
}

func TestConstraints_WhatIsShownRunsOnPostgres(t *testing.T) {
	t.Parallel()
	conn, err := pgx.Connect(t.Context(), pgtest.Empty(t))
	require.NoError(t, err)
	defer conn.Close(t.Context())
	run := func(sql string) {
		t.Helper()
		for _, one := range strings.Split(strings.TrimSpace(sql), ";\n") { // CONCURRENTLY is for a statement alone
			_, err := conn.Exec(t.Context(), one)
			require.NoError(t, err, one)
		}
	}
	run(`CREATE TABLE invoice (order_id text); CREATE SCHEMA "Shop"; CREATE TABLE "Shop"."Order ""x" ("No" int, day date)`)
	here := shop(func(f *design.Facts) {
		f.Once = append(f.Once, known(design.Unique{Table: `Shop.Order "x`, Columns: []string{"No", "day"}}))
	})
	for _, sql := range code(section(t, here, "concurrency"), "sql") {
		run(sql)
	}
	var unique int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM pg_index WHERE indisunique AND indrelid IN ('invoice'::regclass, '"Shop"."Order ""x"'::regclass)`).Scan(&unique))
	require.Equal(t, 2, unique)

	elsewhere := shop(func(f *design.Facts) { f.Language.Is = "Java" })
	schema := code(section(t, elsewhere, "files"), "sql")[0]
	require.Contains(t, schema, "PRIMARY KEY")
	require.Contains(t, schema, "CHECK")
	run(schema)
	_, err = conn.Exec(t.Context(), `INSERT INTO idempotency_store (action, user_id, idempotency_key, fingerprint, locked_until, expires_at)
		SELECT 'a', 's', 'k', '', now(), now() FROM generate_series(1, 2)`)
	require.ErrorContains(t, err, "pk_idempotency")
}
