package provider

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
)

// wire traces a request. One call may be several requests: net/http resends a POST with an Idempotency-Key if a
// reused connection breaks, and other transports have their own retries.
type wire struct {
	plain       bool // the transport is that of net/http
	sought, got atomic.Bool
	written     atomic.Int32
	body        atomic.Int32 // unread, read or withheld; it is watched only behind another transport
}

// watch returns the request with tracing attached.
func watch(req *http.Request, base http.RoundTripper) (*http.Request, *wire) {
	seen := new(wire)
	_, seen.plain = base.(*http.Transport)
	trace := &httptrace.ClientTrace{
		GetConn:      func(string) { seen.sought.Store(true) },
		GotConn:      func(httptrace.GotConnInfo) { seen.got.Store(true) },
		WroteHeaders: func() { seen.written.Add(1) },
	}
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), trace))
	if again := req.GetBody; !seen.plain && again != nil && req.ContentLength > 0 {
		seen.body.Store(unread)
		req.Body = watchedBody{req.Body, seen}
		req.GetBody = func() (io.ReadCloser, error) {
			body, err := again()
			return watchedBody{body, seen}, err
		}
	}
	return req, seen
}

// The states of a request's body. One that is not watched counts as read.
const (
	read int32 = iota
	unread
	withheld // the call is recorded as never made, so nothing may send it any more
)

// watchedBody notes that a transport has begun to read it.
type watchedBody struct {
	io.ReadCloser
	of *wire
}

var errWithheld = errors.New("the request has failed, and is not sent afterwards")

func (b watchedBody) Read(into []byte) (int, error) {
	if b.of.body.CompareAndSwap(unread, read); b.of.body.Load() == withheld {
		return 0, errWithheld
	}
	return b.ReadCloser.Read(into)
}

// left reports whether a request that has failed may have left this machine.
//
// Only net/http's own transport is trusted to report that it had no connection. Another may have sent the request in a way of
// its own, unless it has not even read the body. The error is no evidence: it may come from a resend after the first request arrived.
func (w *wire) left() bool {
	return w.got.Load() || !w.sought.Load() || !w.plain && !w.body.CompareAndSwap(unread, withheld)
}

// outcome returns the call's outcome, given that of its last request. A rejection or failure covers earlier requests
// only if the provider remembers them.
func (w *wire) outcome(answered Outcome, once bool) Outcome {
	if w.written.Load() > 1 && (answered == Rejected || once && answered == Failed) {
		return Unknown
	}
	return answered
}

var errSentOnce = errors.New("connection broke; the request may have arrived, and is not sent again")

// sendOnce keeps net/http from sending a request again that may have arrived. What was certainly
// not written it may still send on another connection.
func (w *wire) sendOnce(req *http.Request) {
	if w.plain {
		// Request.isReplayable looks for these names as they are written here. To the provider
		// case makes no difference (RFC 9110, section 5.1), and HTTP/2 has small letters anyway.
		for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
			if values, there := req.Header[name]; there {
				delete(req.Header, name)
				req.Header[strings.ToLower(name)] = values
			}
		}
		return
	}
	// A transport in between may read the header, to sign it.
	if body := req.GetBody; body != nil {
		req.GetBody = func() (io.ReadCloser, error) {
			if w.written.Load() > 0 {
				return nil, errSentOnce
			}
			return body()
		}
	}
}
