package routers_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// row is a handler, and what is around it.
type row struct {
	handle  func(s *site, w http.ResponseWriter, r *http.Request)
	request func(s *site) *http.Request
	config  func(*httpguard.Config)
	outside func(s *site, next http.Handler) http.Handler
	inside  middleware
	// refused is the code with which an enforcing guard answers in place of the handler.
	refused string
	// repeat is the code that a repeat gets in place of the first answer.
	repeat string
	// cut means that the connection is cut, and with it an arbitrary part of the answer.
	cut bool
}

func (c row) open(t *testing.T, mode, router string, http2 bool, st consumer.LeasedStore) (send func() answer, s *site) {
	s = newSite(t, mode, http2)
	var handler http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.effects.Add(1)
		c.handle(s, w, r)
	})
	if c.inside != nil {
		handler = c.inside(handler)
	}
	handler = routers[router](s.guard(st, c.config), handler)
	if c.outside != nil {
		handler = c.outside(s, handler)
	}
	s.start(handler)
	if c.request == nil {
		c.request = (*site).order
	}
	return func() answer {
		got := s.send(c.request(s))
		if c.cut && got.Broken {
			return answer{Broken: true, Notes: got.Notes}
		}
		return got
	}, s
}

func (c row) check(t *testing.T, router string, http2 bool, st consumer.LeasedStore) {
	send, _ := c.open(t, unguarded, router, http2, nil)
	want := send()
	require.Equal(t, c.cut, want.Broken)

	send, _ = c.open(t, observing, router, http2, nil)
	require.Equal(t, want, send(), observing)
	require.Equal(t, want, send(), "%s, the repeat", observing)

	send, s := c.open(t, enforcing, router, http2, st)
	if c.refused != "" {
		require.Contains(t, send().Body, c.refused)
		require.Zero(t, s.effects.Load())
		return
	}
	require.Equal(t, want, send(), enforcing)
	again := send()
	if again.Notes = nil; c.repeat == "" {
		require.Equal(t, replayOf(want), again, "%s, the repeat", enforcing)
	} else {
		require.Contains(t, again.Body, c.repeat)
	}
	require.EqualValues(t, 1, s.effects.Load())
}

func TestGuard_AHandlerAnswersAsWithoutIt(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	table := make(map[string]row)
	for _, rows := range []map[string]row{headers, bodies, streams, uploads, surroundings} {
		maps.Copy(table, rows)
	}
	for name, c := range table {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			everywhere(t, func(t *testing.T, router string, http2 bool) { c.check(t, router, http2, nil) })
			t.Run("Postgres", func(t *testing.T) { c.check(t, "mux", false, st) })
		})
	}
}

const page = "<!DOCTYPE html><title>Order</title>"

// writing sets headers, given as name and value, and writes a status and a page.
func writing(code int, header ...string) func(*site, http.ResponseWriter, *http.Request) {
	return func(s *site, w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(header); i += 2 {
			w.Header()[header[i]] = append(w.Header()[header[i]], header[i+1])
		}
		w.WriteHeader(code)
		_, err := io.WriteString(w, page)
		s.note(errors.Is(err, http.ErrBodyNotAllowed))
	}
}

var headers = map[string]row{
	"a type is sniffed":  {handle: writing(http.StatusCreated)},
	"a cookie":           {handle: writing(http.StatusOK, "set-cookie", "a=1", "x-lower", "1", "x-lower", "2")},
	"204 with a body":    {handle: writing(http.StatusNoContent)},
	"304 with a body":    {handle: writing(http.StatusNotModified, "Etag", `"1"`)},
	"a refusal":          {handle: writing(http.StatusNotFound)},
	"a failure":          {handle: writing(http.StatusBadGateway), repeat: "needs_reconciliation"},
	"a length":           {handle: writing(http.StatusOK, "Content-Length", fmt.Sprint(len(page)), "X-Length-Is-Set", "1")},
	"an unset trailer":   {handle: writing(http.StatusOK, "Trailer", "Sum")},
	"a header, trailing": {handle: writing(http.StatusOK, "Trailer", "Sum", "Sum", "1")},
	"a nil type": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = nil
		say(w, page)
	}},
	"headers that come too late": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		say(w, page)
		w.Header().Set("Late", "1")
		w.WriteHeader(http.StatusConflict)
	}},
	"trailers": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "sum, Count")
		say(w, page)
		w.Header().Set("Sum", "1")
		w.Header()["Count"] = []string{"2", "3"}
		w.Header().Set(http.TrailerPrefix+"Status", "0")
	}},
	"an undeclared trailer": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		say(w, page)
		flush(w)
		w.Header().Set(http.TrailerPrefix+"Status", "0")
	}},
	"HEAD": {
		handle: writing(http.StatusOK), config: func(c *httpguard.Config) { c.Applies = func(*http.Request) bool { return true } },
		request: func(s *site) *http.Request { return s.request(http.MethodHead, "/orders/7", nil) },
	},
}

var bodies = map[string]row{
	"ReadFrom": {handle: func(s *site, w http.ResponseWriter, _ *http.Request) {
		s.note(io.Copy(w, iotest.HalfReader(strings.NewReader(strings.Repeat(page, 100)))))
	}},
	"ServeContent": {
		handle: func(_ *site, w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Length-Is-Set", "1")
			http.ServeContent(w, r, "order.html", time.Unix(1e9, 0), strings.NewReader(page))
		},
		request: func(s *site) *http.Request { return with(s.order(), "Range", "bytes=2-8") },
	},
	"too large to store": {config: keepLittle, repeat: "answer_not_kept", handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		say(w, strings.Repeat(page, 100))
		say(w, page)
		w.Header().Set("Sum", "1")
	}},
	"ErrAbortHandler": {cut: true, repeat: "needs_reconciliation", handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		say(w, page)
		flush(w)
		panic(http.ErrAbortHandler)
	}},
	"the controller": {handle: func(s *site, w http.ResponseWriter, _ *http.Request) {
		controller, later := http.NewResponseController(w), time.Now().Add(time.Minute)
		s.note(controller.SetReadDeadline(later), controller.SetWriteDeadline(later), controller.EnableFullDuplex(), controller.Flush())
	}},
	"the roles of the writer": {handle: func(s *site, w http.ResponseWriter, _ *http.Request) {
		_, flushes := w.(http.Flusher)
		_, hijacks := w.(http.Hijacker)
		_, notifies := w.(interface{ CloseNotify() <-chan bool })
		s.note(flushes, hijacks, notifies)
		if pusher, ok := w.(http.Pusher); ok {
			s.note(pusher.Push("/style.css", nil))
		}
		say(w, page)
	}},
}

func keepLittle(c *httpguard.Config) { c.Answers.MaxBytes = 1000 }

func events(count int) func(*site, http.ResponseWriter, *http.Request) {
	return func(_ *site, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range count {
			flush(w)
			say(w, fmt.Sprintf("data: %d\n\n", i))
		}
		w.Header().Set(http.TrailerPrefix+"Status", "0")
	}
}

var streams = map[string]row{
	"events":                   {handle: events(3)},
	"too many events to store": {handle: events(250), config: keepLittle, repeat: "answer_not_kept"},
	"Flush fixes the status": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		flush(w)
		w.Header().Set("Late", "1")
		w.WriteHeader(http.StatusAccepted)
		say(w, page)
	}},
	"Flush fixes the type": {handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		say(w, "line\n")
		flush(w)
		say(w, "\x00")
	}},
}

func with(r *http.Request, name, value string) *http.Request {
	r.Header.Set(name, value)
	return r
}

func echoing(s *site, w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	s.note(len(body), err, r.ContentLength, r.TransferEncoding, r.Trailer, r.Body.Close())
	say(w, fmt.Sprint(bytes.Count(body, []byte("x")), bytes.Contains(body, []byte("book"))))
}

func chunked(size int, trailer http.Header) func(*site) *http.Request {
	return func(s *site) *http.Request {
		r := s.request("", "/orders/7", io.MultiReader(strings.NewReader(strings.Repeat("x", size))))
		r.Trailer = trailer.Clone()
		return r
	}
}

func upload(s *site) *http.Request {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, err := form.CreateFormFile("scan", "scan.txt")
	require.NoError(s.t, err)
	say(file, strings.Repeat("x", 5000))
	require.NoError(s.t, form.Close())
	return with(s.request("", "/orders/7", &body), "Content-Type", form.FormDataContentType())
}

func form(s *site) *http.Request {
	return with(s.request("", "/orders/7", strings.NewReader("item=book")), "Content-Type", "application/x-www-form-urlencoded")
}

// spool parses an upload into a temporary file, and returns the file's name.
func spool(s *site, r *http.Request) string {
	assert.NoError(s.t, r.ParseMultipartForm(1))
	file, _, err := r.FormFile("scan")
	if !assert.NoError(s.t, err) {
		return ""
	}
	defer func() { _ = file.Close() }()
	if onDisk, ok := file.(*os.File); assert.True(s.t, ok) {
		return onDisk.Name()
	}
	return ""
}

func before(do func(*http.Request, http.ResponseWriter)) func(*site, http.Handler) http.Handler {
	return func(_ *site, next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			do(r, w)
			next.ServeHTTP(w, r)
		})
	}
}

func acceptLittle(c *httpguard.Config) { c.MaxBodyBytes = 1000 }

func sayItem(_ *site, w http.ResponseWriter, r *http.Request) { say(w, "item "+r.FormValue("item")) }

var uploads = map[string]row{
	"no body":             {handle: echoing, request: func(s *site) *http.Request { return s.request("", "/orders/7", nil) }},
	"chunks":              {handle: echoing, request: chunked(100_000, nil)},
	"request trailers":    {handle: echoing, request: chunked(10, http.Header{"Sum": {"1"}})},
	"too many chunks":     {handle: echoing, request: chunked(2000, nil), config: acceptLittle, refused: "body_too_large"},
	"too large an upload": {handle: echoing, request: upload, config: acceptLittle, refused: "body_too_large"},
	"100 Continue":        {handle: echoing, request: func(s *site) *http.Request { return with(s.order(), "Expect", "100-continue") }},
	"a form":              {handle: sayItem, request: form},
	"a parsed form":       {handle: sayItem, request: form, outside: before(func(r *http.Request, _ http.ResponseWriter) { _ = r.ParseForm() })},
	"a parsed upload": {
		handle: sayItem, request: upload, refused: "body_gone",
		outside: before(func(r *http.Request, _ http.ResponseWriter) { _ = r.ParseMultipartForm(1 << 20) }),
	},
	"MultipartReader": {request: upload, handle: func(s *site, w http.ResponseWriter, r *http.Request) {
		if parts, err := r.MultipartReader(); assert.NoError(s.t, err) {
			if part, err := parts.NextPart(); assert.NoError(s.t, err) {
				s.note(io.Copy(w, part))
			}
		}
	}},
	"a compressed body": {handle: echoing, request: func(s *site) *http.Request {
		var body bytes.Buffer
		packer := gzip.NewWriter(&body)
		say(packer, `{"item": "book"}`)
		require.NoError(s.t, packer.Close())
		return with(with(s.request("", "/orders/7", &body), "Content-Encoding", "gzip"), "Content-Type", "application/json")
	}},
	"MaxBytesReader inside": {handle: echoing, inside: func(next http.Handler) http.Handler { return http.MaxBytesHandler(next, 2) }},
	"MaxBytesReader outside": {
		handle: echoing, refused: "body_too_large",
		outside: func(_ *site, next http.Handler) http.Handler { return http.MaxBytesHandler(next, 2) },
	},
}

func timeout(next http.Handler) http.Handler { return http.TimeoutHandler(next, patience, "") }

var surroundings = map[string]row{
	"compression inside": {handle: writing(http.StatusOK, "Content-Type", "text/html"), inside: chimiddleware.Compress(1)},
	"compression outside": {
		handle:  writing(http.StatusOK, "Content-Type", "text/html"),
		outside: func(_ *site, next http.Handler) http.Handler { return chimiddleware.Compress(1)(next) },
	},
	"TimeoutHandler inside":  {handle: writing(http.StatusCreated), inside: timeout},
	"TimeoutHandler outside": {handle: writing(http.StatusCreated), outside: func(_ *site, next http.Handler) http.Handler { return timeout(next) }},
	"a log of the route": {request: form, handle: sayItem, outside: func(s *site, next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)
			s.note(r.Pattern, r.PathValue("id"), r.PostForm)
		})
	}},
	"a recovery outside": {
		repeat: "needs_reconciliation", handle: func(*site, http.ResponseWriter, *http.Request) { panic("no stock") },
		outside: func(s *site, next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				defer func() {
					if fault := recover(); fault != nil {
						s.note(fault, r.Pattern)
						w.WriteHeader(http.StatusInternalServerError)
					}
				}()
				next.ServeHTTP(w, r)
			})
		},
	},
}

// gin and echo take an interim status for the final one, with or without the guard.
func TestGuard_InterimAnswersArrive(t *testing.T) {
	t.Parallel()
	hints := row{handle: func(_ *site, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusProcessing)
		w.WriteHeader(http.StatusCreated)
	}}
	for _, http2 := range []bool{false, true} {
		hints.check(t, "mux", http2, nil)
		hints.check(t, "chi", http2, nil)
	}
}
