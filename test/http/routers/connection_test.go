package routers_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	echomiddleware "github.com/labstack/echo/v4/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inModes runs test with a site of each mode, for each router and protocol.
func inModes(t *testing.T, modes []string, test func(t *testing.T, s *site, start func(http.HandlerFunc))) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			everywhere(t, func(t *testing.T, router string, http2 bool) {
				s := newSite(t, mode, http2)
				test(t, s, func(handler http.HandlerFunc) { s.start(routers[router](s.guard(nil, nil), handler)) })
			})
		})
	}
}

var allModes = []string{unguarded, observing, enforcing}

// begin returns the response to r, and its first line.
func (s *site) begin(r *http.Request) (body io.ReadCloser, line string) {
	response, err := s.client.Do(r) //nolint:bodyclose // the cleanup does
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = response.Body.Close() })
	line, err = bufio.NewReader(response.Body).ReadString('\n')
	require.NoError(s.t, err)
	return response.Body, line
}

func TestGuard_TemporaryFilesAreRemoved(t *testing.T) {
	t.Parallel()
	for _, panics := range []bool{false, true} {
		inModes(t, []string{observing, enforcing}, func(t *testing.T, s *site, start func(http.HandlerFunc)) {
			start(func(w http.ResponseWriter, r *http.Request) {
				s.note(spool(s, r))
				if panics {
					panic("no stock")
				}
				say(w, page)
			})
			name := strings.TrimSpace(s.send(upload(s)).Notes[0])
			require.NotEmpty(t, name)
			require.Eventually(t, func() bool {
				_, err := os.Stat(name)
				return errors.Is(err, os.ErrNotExist)
			}, patience, time.Millisecond)
		})
	}
}

func TestGuard_EventsArriveWhileTheHandlerRunsAndItsClientMayLeave(t *testing.T) {
	t.Parallel()
	inModes(t, allModes, func(t *testing.T, s *site, start func(http.HandlerFunc)) {
		left := make(chan struct{})
		start(func(w http.ResponseWriter, r *http.Request) {
			s.effects.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			say(w, "data: 1\n\n")
			flush(w)
			if s.await(left); s.mode != enforcing {
				s.await(r.Context().Done())
			}
			_, err := io.WriteString(w, "data: 2\n\n")
			s.note(err, r.Context().Err())
		})
		body, line := s.begin(s.order())
		require.Equal(t, "data: 1\n", line)
		require.NoError(t, body.Close())
		close(left)
		if s.await(s.served); s.mode == enforcing {
			again := s.send(s.order())
			require.Equal(t, "data: 1\n\ndata: 2\n\n", again.Body)
			require.Equal(t, []string{"<nil> <nil>\n"}, again.Notes)
			require.EqualValues(t, 1, s.effects.Load())
		}
	})
}

func TestObserve_ADialogueGoesOn(t *testing.T) {
	t.Parallel()
	inModes(t, []string{unguarded, observing}, func(t *testing.T, s *site, start func(http.HandlerFunc)) {
		start(func(w http.ResponseWriter, r *http.Request) {
			assert.NoError(t, http.NewResponseController(w).EnableFullDuplex())
			say(w, "who is there?\n")
			flush(w)
			_, _ = io.Copy(w, r.Body)
		})
		heard, said := io.Pipe()
		defer func() { _ = said.Close() }()
		body, _ := s.begin(s.request("", "/orders/7", heard))
		say(said, "Ada")
		require.NoError(t, said.Close())
		rest, err := io.ReadAll(body)
		require.NoError(t, err)
		require.Equal(t, "Ada", string(rest))
	})
}

func TestGuard_ABodyThatIsRefusedIsNotAskedFor(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		s := newSite(t, mode, false)
		s.start(s.guard(nil, nil)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		})))
		size := map[string]int{unguarded: 10, observing: 10, enforcing: 2 << 20}[mode]
		body := strings.NewReader(strings.Repeat("x", size))
		require.Equal(t, http.StatusRequestEntityTooLarge, s.send(with(s.request("", "/", body), "Expect", "100-continue")).Status)
		require.Equal(t, size, body.Len(), mode)
	}
}

func TestGuard_AnUpgradeWorksInObserveAndIsRefusedByName(t *testing.T) {
	t.Parallel()
	for name, router := range routers {
		for _, mode := range allModes {
			s := newSite(t, mode, false)
			s.start(router(s.guard(nil, nil), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				connection, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					assert.ErrorIs(t, err, http.ErrNotSupported)
					http.Error(w, err.Error(), http.StatusNotImplemented)
					return
				}
				say(connection, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\nhello")
				assert.NoError(t, connection.Close())
			})))
			got := s.send(with(with(s.request("", "/orders/7", nil), "Connection", "Upgrade"), "Upgrade", "chat"))
			if mode == enforcing {
				require.Contains(t, got.Body, "Config.Applies", name)
			} else {
				require.Equal(t, "101 hello", fmt.Sprint(got.Status, " ", got.Body), "%s, %s", name, mode)
			}
		}
	}
}

// frameworks have an effect at POST /orders by their own means, and redirect to it from /orders/.
var frameworks = map[string]func(s *site) http.Handler{
	"gin": func(s *site) http.Handler {
		engine := gin.New()
		engine.POST("/orders", func(c *gin.Context) {
			s.effects.Add(1)
			line := 0
			c.Stream(func(w io.Writer) bool {
				line++
				say(w, fmt.Sprintln(line))
				return line < 3
			})
		})
		return engine
	},
	"gin's events": func(s *site) http.Handler {
		engine := gin.New()
		engine.POST("/orders", func(c *gin.Context) {
			c.Stream(func(io.Writer) bool {
				c.SSEvent("placed", s.effects.Add(1))
				return false
			})
		})
		return engine
	},
	"echo": func(s *site) http.Handler {
		engine := echo.New()
		engine.Pre(echomiddleware.RemoveTrailingSlashWithConfig(echomiddleware.TrailingSlashConfig{RedirectCode: http.StatusPermanentRedirect}))
		engine.POST("/orders", func(c echo.Context) error {
			s.effects.Add(1)
			return c.Stream(http.StatusCreated, "text/html", strings.NewReader(page))
		}, echomiddleware.Gzip())
		return engine
	},
	"mux": func(s *site) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("POST /orders/", http.RedirectHandler("/orders", http.StatusTemporaryRedirect))
		mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, fmt.Sprint("/placed/", s.effects.Add(1)), http.StatusSeeOther)
		})
		mux.HandleFunc("GET /placed/{id}", func(w http.ResponseWriter, r *http.Request) { say(w, r.PathValue("id")) })
		return mux
	},
}

func TestGuard_AClientThatFollowsRedirectsOrdersOnce(t *testing.T) {
	t.Parallel()
	for name, framework := range frameworks {
		for _, http2 := range []bool{false, true} {
			var want answer
			for _, mode := range allModes {
				s := newSite(t, mode, http2)
				s.start(s.guard(nil, nil)(framework(s)))
				got := s.send(s.request("", "/orders/", strings.NewReader("book")))
				if mode == unguarded {
					want = got
				}
				require.Equal(t, want, got, "%s, %s", name, mode)
				if mode == enforcing {
					require.Equal(t, want.Body, s.send(s.request("", "/orders/", strings.NewReader("book"))).Body, name)
					require.Equal(t, want.Body, s.send(s.request("", "/orders", strings.NewReader("book"))).Body, name)
				}
				require.EqualValues(t, 1, s.effects.Load(), "%s, %s", name, mode)
			}
		}
	}
}
