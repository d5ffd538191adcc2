//nolint:bodyclose // serve closes them
package httpguard_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store"
)

// serve is a real server with the endpoint on it, and a client's post to it.
func (b *bed) serve(endpoint http.HandlerFunc) (post func() *http.Response) {
	b.t.Helper()
	return b.serveAll(b.Middleware(endpoint))
}

func (b *bed) serveAll(handler http.Handler) (post func() *http.Response) {
	b.t.Helper()
	server := httptest.NewServer(handler)
	b.t.Cleanup(server.Close)
	return func() *http.Response {
		r := order(key, nil)
		sent, err := http.NewRequestWithContext(b.t.Context(), r.Method, server.URL+"/charges", r.Body)
		require.NoError(b.t, err)
		sent.Header = r.Header
		answer, err := server.Client().Do(sent)
		require.NoError(b.t, err)
		b.t.Cleanup(func() { _ = answer.Body.Close() })
		return answer
	}
}

func FuzzMiddleware_AnswersComeBackByteForByte(f *testing.F) {
	f.Add(200, "X-Odd", "a\xff", "b", []byte("{\"a\": 1}\x00\r\n"))
	f.Add(404, "Vary", "", "Accept", []byte(nil))
	f.Fuzz(func(t *testing.T, code int, name, one, two string, body []byte) {
		if code < 200 || code > 499 || code == http.StatusNoContent || code == http.StatusNotModified {
			return
		}
		b := setup(t, func(config *httpguard.Config) { config.NoEffect = []int{} })
		endpoint := func(w http.ResponseWriter, _ *http.Request) {
			b.charges.Add(1)
			w.Header()["X-"+name] = []string{one, two}
			w.WriteHeader(code)
			for _, c := range body {
				_, _ = w.Write([]byte{c})
			}
		}
		first := b.send(order(key, nil), endpoint)
		require.Equal(t, string(body), first.Body.String())
		require.Equal(t, []string{one, two}, first.Header()["X-"+name])
		replayed(t, first, b.send(order(key, nil), endpoint))
		b.charged(1)
	})
}

func TestMiddleware_OnlyWhatTheHandlerSetIsReplayed(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.OmitHeaders = []string{"x-trace"} })
	requests := 0
	send := func() http.Header {
		requests++
		w := httptest.NewRecorder()
		w.Header().Set("X-Request-Id", string(rune('0'+requests)))
		w.Header().Set("Vary", "Origin")
		w.Header().Set("Server", "ours")
		b.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Add("Vary", "Accept")
			w.Header().Set("Set-Cookie", "session=secret")
			w.Header().Set("Date", time.Unix(0, 0).Format(http.TimeFormat))
			w.Header().Set("X-Trace", "1")
			w.Header().Set("Idempotent-Replayed", "false") // of the provider's answer
			w.Header().Set("Etag", "7")
			w.Header().Del("Server")
			_, _ = io.WriteString(w, "done")
			w.Header().Set("Too-Late", "1")
		})).ServeHTTP(w, order(key, nil))
		return w.Result().Header
	}
	first := send()
	require.Equal(t, "session=secret", first.Get("Set-Cookie"))
	require.Equal(t, "1", first.Get("X-Request-Id"))
	require.Equal(t, []string{"Origin", "Accept"}, first["Vary"])
	require.Empty(t, first.Get("Server"))
	require.Empty(t, first.Get("Too-Late"))
	require.Equal(t, http.Header{
		"Vary": {"Origin", "Accept"}, "Etag": {"7"}, "X-Request-Id": {"2"}, "Server": {"ours"},
		"Idempotent-Replayed": {"true"},
	}, send())
}

func TestMiddleware_ALargeAnswerIsDeliveredAndItsCodeIsKept(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Answers.MaxBytes = 100 })
	large := bytes.Repeat([]byte("0123456789"), 1000)
	post := b.serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		w.WriteHeader(http.StatusCreated)
		for part := range bytes.Lines(bytes.ReplaceAll(large, []byte("9"), []byte("9\n"))) {
			_, _ = w.Write(bytes.TrimSuffix(part, []byte("\n")))
		}
		w.Header().Set("Sum", "10")
	})
	answer := post()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, answer.StatusCode)
	require.Equal(t, large, body)
	require.Equal(t, http.Header{"Sum": {"10"}}, answer.Trailer)
	require.Len(t, b.record(key).Answer.Digest, 32)

	answer = post()
	body, err = io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, answer.StatusCode)
	require.Equal(t, "true", answer.Header.Get("Idempotent-Replayed"))
	require.Contains(t, string(body), `"answer_not_kept"`)
}

func TestMiddleware_ALargeAnswerKeepsTheHeadersThatAreNotAboutItsBody(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1 << 20, 2 << 20} { // the first is too large only with its header
		b := setup(t, nil)
		create := func(w http.ResponseWriter, _ *http.Request) {
			maps.Copy(w.Header(), http.Header{
				"Location": {"/charges/17"}, "Etag": {`"1"`}, "Set-Cookie": {"a=b"},
				"Content-Encoding": {"gzip"}, "Content-Length": {strconv.Itoa(size)}, "content-type": {"image/png"},
			})
			w.WriteHeader(http.StatusCreated)
			_, _ = w.Write(make([]byte, size))
		}
		require.Equal(t, size, b.send(order(key, nil), create).Body.Len())
		for _, again := range []*httptest.ResponseRecorder{b.send(order(key, nil), b.charge), b.look(key, "ada")} {
			refused(t, again, http.StatusCreated, "answer_not_kept")
			require.Equal(t, http.Header{
				"Location": {"/charges/17"}, "Etag": {`"1"`},
				"Content-Type": {"application/problem+json"}, "Cache-Control": {"no-store"}, "Idempotent-Replayed": {"true"},
			}, again.Header())
		}
	}
}

func TestMiddleware_ALargeAnswerKeepsLocationBeforeOtherHeaders(t *testing.T) {
	t.Parallel()
	b, location := setup(t, func(config *httpguard.Config) { config.Answers.MaxBytes = 1024 }), "/"+strings.Repeat("l", 500)
	b.send(order(key, nil), func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), http.Header{"Location": {location}, "Etag": {`"1"`}, "Content-Security-Policy": {strings.Repeat("p", 400)}})
		_, _ = w.Write(make([]byte, 5000))
	})
	again := b.send(order(key, nil), b.charge).Header()
	require.Equal(t, []string{location, `"1"`, ""}, []string{again.Get("Location"), again.Get("Etag"), again.Get("Content-Security-Policy")})
}

func TestMiddleware_ALargeAnswerThatIsNotRecordedNeverComesWhole(t *testing.T) {
	t.Parallel()
	for _, length := range []string{"", "100000"} {
		b := setup(t, func(config *httpguard.Config) { config.Answers.MaxBytes = 100 })
		b.store.settles = []error{store.ErrMessage} // any error that is not tried again
		answer := b.serve(func(w http.ResponseWriter, _ *http.Request) {
			if length != "" {
				w.Header().Set("Content-Length", length)
			}
			_, _ = w.Write(make([]byte, 100_000))
		})()
		body, err := io.ReadAll(answer.Body)
		require.Equal(t, http.StatusOK, answer.StatusCode)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Less(t, len(body), 100_000)
	}
}

func TestMiddleware_AStreamThatIsNotRecordedNeverEnds(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.store.settles = []error{store.ErrMessage}
	answer := b.serve(flushing("text/event-stream", ""))()
	body, err := io.ReadAll(answer.Body)
	require.Equal(t, "data: 1\n\n", string(body))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func TestMiddleware_AStreamThatFailsIsCutAlsoBehindARecoverer(t *testing.T) {
	t.Parallel()
	stream := flushing("text/event-stream", "")
	for name, endpoint := range map[string]http.HandlerFunc{
		"it is not recorded": stream,
		"it panics":          func(w http.ResponseWriter, r *http.Request) { stream(w, r); panic("bug") },
	} {
		b := setup(t, nil)
		b.store.settles = []error{store.ErrMessage}
		_, err := io.ReadAll(b.serveAll(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() { _ = recover() }()
			b.Middleware(endpoint).ServeHTTP(w, r)
		}))().Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF, name)
	}
}

func TestMiddleware_AStreamThatItsTimeoutHasStoppedIsNoSuccess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		endless := func(w http.ResponseWriter, r *http.Request) {
			flushing("text/event-stream", "")(w, r)
			notifier, _ := w.(interface{ CloseNotify() <-chan bool })
			<-notifier.CloseNotify()
		}
		require.PanicsWithError(t, http.ErrAbortHandler.Error(), func() { b.send(order(key, nil), endless) })
		require.Empty(t, b.send(order(key, nil), flushing("text/event-stream", "")).Header().Get(httpguard.ReplayedHeader))
	})
}

func TestMiddleware_ARedirectMayGainASlashOutsideTheGuard(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.send(order(key, nil), http.RedirectHandler("/orders", http.StatusTemporaryRedirect).ServeHTTP)
	placed := b.send(at("/orders/"), b.charge)
	require.Equal(t, http.StatusCreated, placed.Code)
	replayed(t, placed, b.send(at("/orders/"), b.charge))
	refused(t, b.send(at("/orders/1"), b.charge), http.StatusUnprocessableEntity, "key_reused")
	b.charged(1)
}

func TestMiddleware_FlushSendsNothingThatCouldLookComplete(t *testing.T) {
	t.Parallel()
	for _, endpoint := range []http.HandlerFunc{flushing("application/json", ""), flushing("text/event-stream", "9")} {
		b := setup(t, nil)
		b.store.settles = []error{store.ErrMessage}
		require.Equal(t, http.StatusInternalServerError, b.serve(endpoint)().StatusCode)
	}
	b := setup(t, nil)
	b.store.settles = []error{store.ErrMessage}
	old := order(key, func(r *http.Request) { r.ProtoMinor = 0 })
	refused(t, b.send(old, flushing("text/event-stream", "")), http.StatusInternalServerError, "outcome_unknown")
}

func TestMiddleware_CloseNotifyWaitsForTheTimeoutAndNotForTheClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gone, leave := context.WithCancel(t.Context())
		began := time.Now()
		setup(t, nil).send(order(key, nil).WithContext(gone), func(w http.ResponseWriter, _ *http.Request) {
			leave()
			notifier, ok := w.(interface{ CloseNotify() <-chan bool })
			require.True(t, ok)
			<-notifier.CloseNotify()
		})
		require.InDelta(t, 31, time.Since(began).Seconds(), 1)
	})
}

func TestMiddleware_AWriteBeyondTheLengthIsRefusedAlone(t *testing.T) {
	t.Parallel()
	w := setup(t, nil).send(order(key, nil), func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "4")
		_, _ = io.WriteString(w, "done")
		_, err := io.WriteString(w, "\n")
		require.ErrorIs(t, err, http.ErrContentLength)
	})
	require.Equal(t, "done", w.Body.String())
}

func flushing(media, length string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", media)
		if length != "" {
			w.Header().Set("Content-Length", length)
		}
		_, _ = io.WriteString(w, "data: 1\n\n")
		_ = http.NewResponseController(w).Flush()
	}
}

func TestMiddleware_TrailersComeBack(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	post := b.serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		_, _ = io.WriteString(w, "done")
		w.Header().Set("Sum", "4")
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	})
	for range 2 {
		answer := post()
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.Equal(t, "done", string(body))
		require.Equal(t, http.Header{"Sum": {"4"}, "Grpc-Status": {"0"}}, answer.Trailer)
	}
}

func TestMiddleware_HandlersFindWhatTheyNeedOfAConnection(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	answer := b.serve(func(w http.ResponseWriter, _ *http.Request) {
		connection := http.NewResponseController(w)
		_, _, hijacked := connection.Hijack()
		for _, ok := range []bool{
			connection.EnableFullDuplex() == nil,
			connection.SetWriteDeadline(time.Now().Add(time.Minute)) == nil,
			connection.SetReadDeadline(time.Now().Add(time.Minute)) == nil,
			errors.Is(hijacked, http.ErrNotSupported), // it would go past the record
		} {
			if !ok {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusAccepted)
		w.WriteHeader(http.StatusBadRequest) // too late
	})()
	require.Equal(t, http.StatusAccepted, answer.StatusCode)
}

func TestMiddleware_AStatusThatIsNoneCompletesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	require.Panics(t, func() { b.send(order(key, nil), b.answering(17)) })
	require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code, "it is safe to repeat")
}

func TestMiddleware_StoredAnswersCanBeEncrypted(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	b := setup(t, func(config *httpguard.Config) { config.Answers.Encryption = keys })
	first := b.send(order(key, nil), b.charge)
	kept := b.record(key).Answer
	require.True(t, kept.Sealed)
	require.Empty(t, kept.Header)
	require.NotContains(t, string(kept.Body), "secret")
	replayed(t, first, b.send(order(key, nil), b.charge))
}

func TestMiddleware_KeepsTheCodeAloneWhenTold(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Answers.Policy = consumer.KeepCode })
	b.send(order(key, nil), b.charge)
	refused(t, b.send(order(key, nil), b.charge), http.StatusCreated, "answer_not_kept")
	b.charged(1)
}
