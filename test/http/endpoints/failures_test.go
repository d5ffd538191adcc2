package endpoints_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/httpguard"
)

// An ending is what becomes of a request.
type ending int

const (
	commits ending = iota
	isStored
	runsAgain
)

// frame is one of gRPC or Connect.
func frame(flags byte, content string) string {
	return string(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(content)))) + content //nolint:gosec // it is short
}

func zipped(content string) string {
	var packed bytes.Buffer
	to := gzip.NewWriter(&packed)
	_, _ = io.WriteString(to, content)
	_ = to.Close()
	return packed.String()
}

// says answers with a media type and a body. Names and values of headers follow, which are set after the body.
func says(media, body string, late ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", media)
		_, _ = io.WriteString(w, body)
		for i := 0; i < len(late); i += 2 {
			w.Header().Set(late[i], late[i+1])
		}
	}
}

func with(name, value string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { w.Header().Set(name, value); next(w, r) }
}

func statuses(codes ...int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for _, code := range codes {
			w.WriteHeader(code)
		}
	}
}

func telling(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		says("text/xml", "<fault/>")(w, r)
		httpguard.Fail(r.Context(), status)
	}
}

// writing inserts the order that the body names, and lets answer do the rest.
func (b *bed) writing(answer http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		b.runs.Add(1)
		key, _ := io.ReadAll(r.Body)
		require.NoError(b.t, only(b.insert(r.Context(), string(key))))
		answer(w, r)
	}
}

func TestEndpoint_CommitsOnlyASuccessInWhicheverProtocol(t *testing.T) {
	t.Parallel()
	const grpc, web, connect, plain = "application/grpc+proto", "application/grpc-web", "application/connect+json", "application/json"
	const trailer = http.TrailerPrefix + "Grpc-Status"
	inText := func(part string) string { return base64.StdEncoding.EncodeToString([]byte(part)) }
	message, at := frame(0, "an order"), newPostgres(t, "pgx")
	for name, one := range map[string]struct {
		answer http.HandlerFunc
		ends   ending
	}{
		"gRPC succeeds":             {says(grpc, message, trailer, "0"), commits},
		"gRPC is unavailable":       {says(grpc, message, trailer, "14"), runsAgain},
		"gRPC is cancelled":         {says(grpc, "", trailer, "1"), runsAgain},
		"gRPC refuses":              {says(grpc, "", trailer, "3"), isStored},
		"gRPC declares its trailer": {with("Trailer", "Grpc-Status", says(grpc, message, "Grpc-Status", "13")), runsAgain},
		"gRPC has only headers":     {with("Grpc-Status", "9", says(grpc, "")), isStored},
		"gRPC has no status":        {says(grpc, message), runsAgain},
		"gRPC has an unknown code":  {says(grpc, message, trailer, "99"), runsAgain},
		"gRPC-Web succeeds":         {says(web, message+frame(0x80, "grpc-status: 0\r\n")), commits},
		"gRPC-Web fails":            {says(web, message+frame(0x80, "grpc-message: no\r\ngrpc-status:13\r\n")), runsAgain},
		"gRPC-Web is compressed":    {says(web, frame(0x81, zipped("Grpc-Status: 5\r\n"))), isStored},
		"gRPC-Web succeeds in gzip": {with("Content-Encoding", "gzip", says(web, zipped(frame(0x80, "grpc-status: 0\r\n")))), commits},
		"gRPC-Web fails in gzip":    {with("Content-Encoding", "gzip", says(web, zipped(frame(0x80, "grpc-status: 2\r\n")))), runsAgain},
		"gRPC-Web can't be read":    {with("Content-Encoding", "br", says(web, "anything")), commits},
		"gRPC-Web is cut":           {says(web, message[:7]), runsAgain},
		"gRPC-Web succeeds in text": {says(web+"-text", inText(message)+inText(frame(0x80, "grpc-status:0\r\n"))), commits},
		"gRPC-Web fails in text":    {says(web+"-text", inText(message)+inText(frame(0x80, "grpc-status:4\r\n"))), runsAgain},
		"Connect's stream succeeds": {says(connect, message+frame(2, "{}")), commits},
		"Connect's stream fails":    {says(connect, message+frame(2, `{"error": {"code": "unavailable"}}`)), runsAgain},
		"Connect's stream refuses":  {says(connect, frame(2, `{"error": {"code": "not_found"}}`)), isStored},
		"JSON-RPC succeeds":         {says(plain, `{"jsonrpc": "2.0", "result": {"error": "none", "message": "ok"}, "id": 1}`), commits},
		"JSON-RPC fails":            {says(plain, `{"jsonrpc": "2.0", "error": {"code": -32603, "message": "no"}, "id": 1}`), runsAgain},
		"JSON-RPC half succeeds":    {says(plain, `[{"jsonrpc": "2.0", "error": {"message": "no"}}, {"jsonrpc": "2.0", "result": 1}]`), commits},
		"GraphQL fails":             {says(plain, `{"errors": [{"message": "no"}], "data": {"place": null}}`), runsAgain},
		"JSON-RPC 1.0 fails":        {says(plain, `{"id": 1, "result": null, "error": "no"}`), runsAgain},
		"JSON-RPC 1.0 succeeds":     {says(plain, `{"id": 1, "result": null, "error": null}`), commits},
		"GraphQL has only a type":   {says(plain, `{"errors": [{"message": "no"}], "data": {"__typename": "Mutation", "pay": null}}`), runsAgain},
		"a report has only errors":  {says(plain, `{"errors": [{"message": "line 8"}]}`), commits},
		"Connect is cancelled":      {statuses(499), runsAgain},
		"GraphQL fails in gzip":     {with("Content-Encoding", "gzip", says(plain, zipped(`{"data": null, "errors": [{"message": "no"}]}`))), runsAgain},
		"GraphQL half succeeds":     {says(plain, `{"errors": [{"message": "no"}], "data": {"place": {"id": 1}, "mail": null}}`), commits},
		"a report lists errors":     {says(plain, `{"imported": 7, "errors": [{"message": "line 8"}]}`), commits},
		"500 follows 201":           {statuses(created, failed), runsAgain},
		"503 follows 201":           {statuses(created, http.StatusServiceUnavailable), runsAgain},
		"422 follows 201":           {statuses(created, refused), runsAgain},
		"500 follows 422":           {statuses(refused, failed), runsAgain},
		"200 follows 201":           {statuses(created, http.StatusOK), commits},
		"the body is cut short":     {with("Content-Length", "100", says(plain, "{")), runsAgain},
		"it says that it failed":    {telling(http.StatusServiceUnavailable), runsAgain},
		"it says that it refuses":   {telling(refused), isStored},
		"it says a success":         {telling(created), runsAgain},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, at)
			guard := b.guard()
			first := serve(guard.Handler(b.writing(one.answer)), b.request(1))
			require.Equal(t, one.ends == commits, b.rows(1) == 1)
			retry := serve(guard.Handler(b.writing(statuses(created))), b.request(1))
			if one.ends == runsAgain {
				require.Equal(t, []int{created, 1}, []int{retry.Code, b.rows(1)})
				return
			}
			require.EqualValues(t, 1, b.runs.Load())
			require.Equal(t, []any{first.Code, first.Body.String()}, []any{retry.Code, retry.Body.String()})
		})
	}
}

func TestEndpoint_TakesErrorsWithoutDataForAFailureOnlyAfterAQuery(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	for number, one := range []struct {
		body string
		rows int
	}{{`{"query": "mutation { place }"}`, 0}, {`{"extensions": {"persistedQuery": {}}}`, 0}, {`{"report": "mutation { place }"}`, 1}} {
		r := b.request(number)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(one.body)), -1
		serve(b.guard().Handler(func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, only(b.insert(r.Context(), b.key(number))))
			says("application/json", `{"errors": [{"message": "no"}]}`)(w, r)
		}), r)
		require.Equal(t, one.rows, b.rows(number), one.body)
	}
}

func TestEndpoint_CommitsANotificationBesideACallThatFails(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	r := b.request(1)
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(`[{"method": "order"}, {"method": "ask", "id": 1}]`)), -1
	serve(b.guard().Handler(func(w http.ResponseWriter, r *http.Request) {
		require.NoError(t, only(b.insert(r.Context(), b.key(1))))
		says("application/json", `[{"jsonrpc": "2.0", "error": {"message": "no"}, "id": 1}]`)(w, r)
	}), r)
	require.Equal(t, 1, b.rows(1))
}

// logging returns the log of a guard that only the test's goroutine uses.
func logging() (*strings.Builder, func(*httpguard.Config)) {
	log := new(strings.Builder)
	return log, func(c *httpguard.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }
}

func raise(ctx context.Context, state string) error {
	return execute(ctx, `DO $$BEGIN RAISE 'trouble' USING ERRCODE = '`+state+`'; END$$`)
}

func TestEndpoint_StoresNoAnswerThatPassingTroubleHasCaused(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		for name, meet := range map[string]func(context.Context) error{
			"a timeout": func(ctx context.Context) error {
				return cmp.Or(execute(ctx, `SET LOCAL statement_timeout = 1`), execute(ctx, `SELECT pg_sleep(60)`))
			},
			"a lock":               func(ctx context.Context) error { return raise(ctx, "55P03") },
			"a full disk":          func(ctx context.Context) error { return raise(ctx, "53100") },
			"a damaged index":      func(ctx context.Context) error { return raise(ctx, "XX002") },
			"a missing right":      func(ctx context.Context) error { return raise(ctx, "42501") },
			"more statements then": func(ctx context.Context) error { return cmp.Or(raise(ctx, "53100"), execute(ctx, `SELECT`)) },
		} {
			t.Run(name, func(t *testing.T) {
				b := open(t, b.at)
				guard := b.guard()
				require.NotEqual(t, created, serve(guard.Handler(b.handler(func(ctx context.Context) int { return blaming(meet(ctx)) })), b.request(1)).Code)
				b.has(1, b.post(guard.Handler(b.handler(status(created))), 1, created))
			})
		}
	}, "pgx", "sql", "pq")
}

// Nothing tells a handler that has ignored its timeout from one that takes it for the client's mistake.
func TestEndpoint_TakesARefusalAfterAnExpiredContextForPassingTrouble(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	guard := b.guard()
	late := func(status int) http.Handler {
		return guard.Handler(b.handler(func(ctx context.Context) int {
			ctx, cancel := context.WithTimeout(ctx, 0)
			defer cancel()
			require.ErrorIs(t, execute(ctx, `SELECT`), context.DeadlineExceeded)
			return status
		}))
	}
	b.post(late(refused), 1, http.StatusServiceUnavailable)
	b.has(1)
	b.has(1, b.post(late(created), 1, created))
}

func TestEndpoint_SendsTheHandlersAnswerToWhatAFunctionRaises(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		guard := b.guard()
		for i, state := range []string{"42501", "28000", "53400", "55P03", "P0001"} {
			for range 2 {
				b.post(guard.Handler(b.handler(func(ctx context.Context) int { return blaming(raise(ctx, state)) })), i+1, refused)
			}
			require.Zero(t, b.rows(i+1))
		}
	}, "pgx", "sql", "pq")
}

func TestEndpoint_LogsWhyItsRequestHasFailed(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		log, logged := logging()
		guard := b.guard(logged)
		b.post(guard.Handler(b.handler(func(ctx context.Context) int { _ = b.fail(ctx); return refused })), 1, refused)
		require.Empty(t, log.String())
		b.post(guard.Handler(b.handler(func(ctx context.Context) int { _ = execute(ctx, `SELECT 'hunter2'::int`); return failed })), 2, failed)
		require.Contains(t, log.String(), "SQLSTATE 22P02")
		require.NotContains(t, log.String(), "hunter2")
	}, "pgx", "sql")
}

func TestEndpoint_AsksForNoRetryOfWhatADeferredConstraintRefuses(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		log, logged := logging()
		guard := b.guard(logged)
		violating := func(more string) http.Handler {
			return guard.Handler(b.handler(func(ctx context.Context) int {
				return blaming(execute(ctx, `CREATE TEMP TABLE seat (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO seat VALUES (1), (1)`+more))
			}))
		}
		require.Contains(t, b.post(violating(""), 1, http.StatusConflict), "commit_refused")
		require.Contains(t, log.String(), "SET CONSTRAINTS ALL IMMEDIATE")
		b.post(violating("; SET CONSTRAINTS ALL IMMEDIATE"), 1, refused)
		b.has(1)
	}, "pgx", "sql", "pq")
}
