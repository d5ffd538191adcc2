package endpoints_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// An endpoint takes nothing from its handler in silence.

func TestScope_RefusesACallerWhoLeavesTheKeyOut(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	refusing := func(c *httpguard.Config) {
		c.Optional, c.Scope = true, func(*http.Request) (string, error) { return "", errors.New("bad token") }
	}
	leased, err := httpguard.New(b.store, configure(refusing, func(c *httpguard.Config) { c.Recovery = consumer.Manual() }))
	require.NoError(t, err)
	ask := func(to http.Handler, method string) int {
		r := b.request(1)
		r.Method, r.Header = method, http.Header{}
		return serve(to, r).Code
	}
	endpoint := b.guard(refusing).Handler(statuses(created))
	for _, method := range []string{http.MethodPost, http.MethodPatch, http.MethodPut, http.MethodDelete} {
		require.Equal(t, http.StatusForbidden, ask(endpoint, method), method)
	}
	require.Equal(t, http.StatusForbidden, ask(b.guard(refusing).Middleware(statuses(created)), http.MethodPost))
	require.Equal(t, http.StatusForbidden, ask(leased.Handler(statuses(created)), http.MethodPost))
	require.Equal(t, created, ask(endpoint, http.MethodGet), "a probe has no caller")
	signIn := b.guard(refusing, func(c *httpguard.Config) { c.Applies = func(*http.Request) bool { return false } })
	require.Equal(t, created, ask(signIn.Handler(statuses(created)), http.MethodPost))
}

// losingOnce is a handler whose first run loses a conflict.
func (b *bed) losingOnce() http.HandlerFunc {
	return b.handler(func(ctx context.Context) int {
		if b.runs.Load() == 1 {
			return blaming(raise(ctx, "40P01"))
		}
		return created
	})
}

func TestEndpoint_GivesARouterEachRunFromItsStart(t *testing.T) {
	t.Parallel()
	at := newPostgres(t, "pgx")
	for name, mount := range map[string]func(root chi.Router, guard *httpguard.Guard, inner chi.Router){
		"mounted": func(root chi.Router, guard *httpguard.Guard, inner chi.Router) {
			root.Mount("/v1", guard.Handler(inner.ServeHTTP))
		},
		"in a group": func(root chi.Router, guard *httpguard.Guard, inner chi.Router) {
			root.With(guard.Middleware).Mount("/v1", inner)
		},
		"as middleware": func(root chi.Router, guard *httpguard.Guard, inner chi.Router) {
			root.Use(guard.Middleware)
			root.Mount("/v1", inner)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, root, inner := open(t, at), chi.NewRouter(), chi.NewRouter()
			inner.Post("/orders", statuses(http.StatusTeapot)) // where a router would go on from the middle
			inner.Post("/", statuses(http.StatusTeapot))
			inner.Route("/shops/{shop}", func(shop chi.Router) {
				shop.Post("/orders", func(w http.ResponseWriter, r *http.Request) {
					assert.Equal(t, "7", chi.URLParam(r, "shop"))
					b.losingOnce()(w, r)
				})
			})
			mount(root, b.guard(), inner)
			r := b.request(1)
			r.URL.Path = "/v1/shops/7/orders"
			answer := serve(root, r)
			require.Equal(t, created, answer.Code)
			b.has(1, answer.Body.String())
		})
	}
	t.Run("one that can't be put back", func(t *testing.T) {
		b := open(t, at)
		spent := b.guard().Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if b.runs.Load() > 0 {
				http.NotFound(w, r)
				return
			}
			b.losingOnce()(w, r)
		}))
		b.post(spent, 1, http.StatusServiceUnavailable)
		b.has(1, b.post(b.guard().Handler(b.handler(status(created))), 1, created))
	})
}

func TestEndpoint_LetsTheAnswerToAGetStream(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		ended := make(chan bool, 2*connections)
		server := httptest.NewServer(b.guard().Handler(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				b.handler(status(created))(w, r)
				return
			}
			if control := http.NewResponseController(w); r.URL.Path == "/socket" {
				conn, _, err := control.Hijack()
				if assert.NoError(t, err) {
					_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\nhello\n")
					_ = conn.Close()
				}
			} else {
				says("text/event-stream", "hello\n")(w, r)
				assert.NoError(t, control.Flush())
				<-r.Context().Done()
			}
			_, hasDeadline := r.Context().Deadline()
			ended <- hasDeadline
		}))
		defer server.Close()
		listen := func(path string) (hangUp func()) {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
			require.NoError(t, err)
			answer, err := server.Client().Do(r) //nolint:bodyclose // hangUp does
			require.NoError(t, err)
			line, err := bufio.NewReader(answer.Body).ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, "hello\n", line)
			return func() { _ = answer.Body.Close() }
		}
		holds := b.at.Driver != "pgx"
		for _, path := range []string{"/events", "/socket"} {
			listen(path)()
			require.Equal(t, holds, await.Receive(t, patience, ended, "the stream has outlasted its client"))
		}
		for i := 0; i < 2*connections && !holds; i++ {
			defer listen("/events")()
		}
		b.has(1, b.post(server.Config.Handler, 1, created))
	}, "pgx", "sql")
}

func TestEndpoint_EndsAStreamThatTakesAConnectionLate(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	r := b.request(1)
	r.Method = http.MethodGet
	serve(b.guard(func(c *httpguard.Config) { c.HandlerTimeout = time.Second }).Handler(func(w http.ResponseWriter, r *http.Request) {
		require.NoError(t, http.NewResponseController(w).Flush())
		select {
		case <-r.Context().Done(): // the machine was too slow for the stream to begin
		case <-time.After(1500 * time.Millisecond):
			_ = execute(r.Context(), `SELECT`)
		}
		await.Receive(t, patience, r.Context().Done(), "it keeps its connection")
	}), r)
}

func TestEndpoint_AnswersAnOutageThatAGetMeetsWith503(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	endpoint, r := b.guard().Handler(func(w http.ResponseWriter, r *http.Request) {
		tx, _ := postgres.TxFrom(r.Context())
		_, _ = io.WriteString(w, tx.Conn().PgConn().ParameterStatus("server_version"))
	}), b.request(1)
	r.Method = http.MethodGet
	require.Equal(t, http.StatusOK, serve(endpoint, r).Code)
	b.close()
	require.Equal(t, http.StatusServiceUnavailable, serve(endpoint, r).Code)
}

// crowded is a store that notes how many ask it for a key at once.
type crowded struct {
	*postgres.Store
	asking, most atomic.Int32
}

func (c *crowded) ask() (done func()) {
	if now := c.asking.Add(1); now > 1 {
		c.most.Store(now)
	}
	time.Sleep(time.Millisecond) // others would come meanwhile
	return func() { c.asking.Add(-1) }
}

func (c *crowded) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	defer c.ask()()
	return c.Store.BeginRecord(ctx, claim, over)
}

func (c *crowded) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	defer c.ask()()
	return c.Store.Take(ctx, claim)
}

func TestGuard_AsksTheStoreForOneDuplicateAtATime(t *testing.T) {
	t.Parallel()
	// A request waits this long for its turn and for the store's answer. On a slow machine, 503 is right after that, and never before.
	const storeTimeout = 5 * time.Second
	type span struct{ began, ended time.Time }
	b := open(t, newPostgres(t, "pgx"))
	st := &crowded{Store: b.store.(*postgres.Store)}
	b.store = st
	for number, guard := range []*httpguard.Guard{b.guard(), b.leased()} {
		for range 2 { // a new key, and one that is done
			var all sync.WaitGroup
			var mu sync.Mutex
			var refused []span
			for range 100 {
				all.Go(func() {
					for {
						began := time.Now()
						answer := serve(guard.Handler(b.settling(number, created)), b.request(number))
						if answer.Code != http.StatusServiceUnavailable {
							assert.Equal(t, created, answer.Code, answer.Body)
							return
						}
						mu.Lock()
						refused = append(refused, span{began, time.Now()})
						mu.Unlock()
					}
				})
			}
			all.Wait()
			for _, one := range refused {
				require.True(t, slices.ContainsFunc(refused, func(cause span) bool {
					isShared := number == 0 && cause.began.Before(one.ended) && one.began.Before(cause.ended) // duplicates get the first one's error
					return cause.ended.Sub(cause.began) >= storeTimeout && (cause == one || isShared)
				}), "503 after %v", one.ended.Sub(one.began))
			}
		}
		require.Equal(t, 1, b.rows(number))
		require.Zero(t, st.most.Load())
	}
}

// looksAlone expects that lookups of processes, which know of each other only through the store, find nobody at work.
func looksAlone(b *bed) {
	var all sync.WaitGroup
	for range connections - 1 {
		lookup := http.HandlerFunc(b.guard().Lookup)
		all.Go(func() {
			for range 50 {
				assert.Equal(b.t, http.StatusNotFound, serve(lookup, b.request(1)).Code)
			}
		})
	}
	all.Wait()
}
