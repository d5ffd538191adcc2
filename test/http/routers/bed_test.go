package routers_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

// patience ends a test that waits in vain.
const patience = 20 * time.Second

type middleware = func(http.Handler) http.Handler

// routers serve a handler at /orders/{id}.
var routers = map[string]func(guard middleware, handler http.Handler) http.Handler{
	"mux": func(guard middleware, handler http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/orders/{id}", guard(handler))
		return mux
	},
	"whole mux": func(guard middleware, handler http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/orders/{id}", handler)
		return guard(mux)
	},
	"chi": func(guard middleware, handler http.Handler) http.Handler {
		router := chi.NewRouter()
		router.With(guard).Handle("/orders/{id}", handler)
		return router
	},
	"gin": func(guard middleware, handler http.Handler) http.Handler {
		engine := gin.New()
		engine.Any("/orders/:id", gin.WrapH(handler))
		return guard(engine)
	},
	"echo": func(guard middleware, handler http.Handler) http.Handler {
		engine := echo.New()
		engine.Logger.SetOutput(io.Discard)
		engine.Any("/orders/:id", echo.WrapHandler(handler))
		return guard(engine)
	},
}

// The modes of a site.
const (
	unguarded = "unguarded"
	enforcing = "enforcing"
	observing = "observing"
)

// site is a server, and a client with one key.
type site struct {
	t       *testing.T
	mode    string
	http2   bool
	key     string
	server  *httptest.Server
	client  *http.Client
	served  chan struct{} // gets a value for each request that has been served
	effects atomic.Int64

	mu    sync.Mutex
	notes []string
}

func newSite(t *testing.T, mode string, http2 bool) *site {
	return &site{t: t, mode: mode, http2: http2, key: rand.Text(), served: make(chan struct{}, 100)}
}

// guard is the middleware of the site's mode. A nil st is one in memory.
func (s *site) guard(st consumer.LeasedStore, change func(*httpguard.Config)) middleware {
	if s.mode == unguarded {
		return func(next http.Handler) http.Handler { return next }
	}
	config := httpguard.Config{Name: "orders", Scope: httpguard.Everyone, Recovery: consumer.Manual(), Logger: slog.New(slog.DiscardHandler)}
	if s.mode == observing {
		config.Mode = dedup.Observe
	}
	if change != nil {
		change(&config)
	}
	if st == nil {
		st = memory.New()
	}
	guard, err := httpguard.New(st, config)
	require.NoError(s.t, err)
	return guard.Middleware
}

func (s *site) start(handler http.Handler) {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!s.http2)
	protocols.SetUnencryptedHTTP2(s.http2)
	s.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { s.served <- struct{}{} }()
		handler.ServeHTTP(w, r)
	}))
	s.server.Config.Protocols, s.server.Config.ErrorLog = protocols, log.New(io.Discard, "", 0)
	s.server.Start()
	// Without keep-alives, the client never repeats a request by itself.
	s.client = &http.Client{Transport: &http.Transport{Protocols: protocols, ExpectContinueTimeout: patience, DisableKeepAlives: true}}
	s.t.Cleanup(s.server.Close)
}

// note keeps what a handler or a middleware has seen.
func (s *site) note(seen ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notes = append(s.notes, fmt.Sprintln(seen...))
}

func (s *site) request(method, path string, body io.Reader) *http.Request {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	s.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, cmp.Or(method, http.MethodPost), s.server.URL+path, body)
	require.NoError(s.t, err)
	r.Header.Set("Idempotency-Key", s.key)
	return r
}

func (s *site) order() *http.Request { return s.request("", "/orders/7", strings.NewReader("book")) }

// answer is what the client has got, and what was noted meanwhile.
type answer struct {
	Status          int
	Header, Trailer http.Header
	Body            string
	Broken          bool
	Interim, Notes  []string
}

func (s *site) send(r *http.Request) (got answer) {
	trace := &httptrace.ClientTrace{Got1xxResponse: func(code int, header textproto.MIMEHeader) error {
		if code != http.StatusContinue {
			got.Interim = append(got.Interim, fmt.Sprint(code, header))
		}
		return nil
	}}
	response, err := s.client.Do(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err == nil {
		var body []byte
		body, err = io.ReadAll(response.Body)
		_ = response.Body.Close()
		require.Equal(s.t, s.http2, response.ProtoMajor == 2)
		got.Status, got.Header, got.Trailer, got.Body = response.StatusCode, response.Header, response.Trailer, string(body)
		got.Header.Del("Date")
		if got.Header.Get("X-Length-Is-Set") == "" { // else it is the server's framing
			got.Header.Del("Content-Length")
		}
	}
	require.NotErrorIs(s.t, err, context.DeadlineExceeded)
	got.Broken = err != nil
	s.await(s.served)
	s.mu.Lock()
	defer s.mu.Unlock()
	got.Notes, s.notes = s.notes, nil
	return got
}

func (s *site) await(fact <-chan struct{}) {
	select {
	case <-fact:
	case <-time.After(patience):
		s.t.Error("waited in vain")
	}
}

// replayOf is what a repeat gets after first.
func replayOf(first answer) answer {
	first.Header = first.Header.Clone()
	first.Header.Set(httpguard.ReplayedHeader, "true")
	first.Header.Del("Set-Cookie")
	first.Interim, first.Notes = nil, nil
	return first
}

// everywhere runs test with each router and protocol.
func everywhere(t *testing.T, test func(t *testing.T, router string, http2 bool)) {
	for router := range routers {
		for protocol, http2 := range map[string]bool{"HTTP1": false, "HTTP2": true} {
			t.Run(router+" "+protocol, func(t *testing.T) { test(t, router, http2) })
		}
	}
}

func say(w io.Writer, text string) { _, _ = io.WriteString(w, text) }

func flush(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() }
