package httpguard

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"maps"
	"mime"
	"net/http"
	"strconv"
	"sync/atomic"
)

// recording buffers a handler's response until its record is settled. Two kinds are sent early, but never so that a
// client could consider them complete: a stream of events, and a response too large to store, except for its last byte.
//
// Invariant: it has no Unwrap, by which a handler could answer past the record.
type recording struct {
	to      http.ResponseWriter
	request *http.Request // the handler's
	before  http.Header   // what others had set when the handler began
	header  http.Header   // the handler's
	code    int           // zero until the handler has written it
	final   http.Header   // the header as it was then
	room    int64         // bytes that Content-Length still allows; negative without one
	limit   int
	whole   bool    // a transaction commits with it, so that not even events are sent early
	asked   []byte  // the body of such a request
	stream  *stream // makes an exception to that; may be nil

	held    []byte
	passed  int       // bytes of held that the client has
	dropped hash.Hash // of the bytes that were sent and are no longer held; nil if there are none

	begun, flushed, live bool
	silent               bool         // the handler has returned without a word
	switches, hijacked   bool         // the handler has written 101, and has taken the connection
	told                 atomic.Int32 // the status of [Fail]
	broken               bool         // the handler has failed after it began to answer
	listening            atomic.Bool  // the handler has called CloseNotify
}

func newRecording(to http.ResponseWriter, request *http.Request, limit int) *recording {
	return &recording{to: to, request: request, before: to.Header().Clone(), header: to.Header().Clone(), room: -1, limit: limit}
}

// Header is the header that will be sent.
func (m *recording) Header() http.Header { return m.header }

// WriteHeader keeps the status code. Interim answers promise nothing, and are sent at once.
func (m *recording) WriteHeader(code int) {
	if code < 100 || code > 999 {
		panic(fmt.Sprintf("status code %d has not three digits", code)) // as net/http does, which would do it too late
	}
	switch {
	case m.code != 0 && m.whole: // nothing has left, so any failure counts that is worse than the first status
		m.broken = m.broken || code >= http.StatusBadRequest && code/100 > m.code/100
	case m.code != 0: // recovery middleware writes 500 after a panic; a timeout's status may follow a whole answer
		m.broken = m.broken || code == http.StatusInternalServerError || code > http.StatusInternalServerError && m.live
	case code == http.StatusContinue: // the body is read
	case code == http.StatusSwitchingProtocols:
		m.switches = true
	case code < http.StatusOK:
		replace(m.to.Header(), m.header)
		m.to.WriteHeader(code)
		replace(m.to.Header(), m.before)
	default:
		m.code, m.final = code, m.header.Clone()
		if length := m.final["Content-Length"]; len(length) > 0 {
			if room, err := strconv.ParseInt(length[0], 10, 64); err == nil {
				m.room = room
			}
		}
	}
}

// Write buffers part of the body. It fails where net/http would refuse the part, but not for a disconnected client
// that will retry.
func (m *recording) Write(part []byte) (int, error) {
	m.WriteHeader(http.StatusOK)
	switch {
	case m.hijacked:
		return 0, http.ErrHijacked
	case len(part) == 0:
		return 0, nil
	case m.stream != nil && m.begun && m.stream.client.Context().Err() != nil:
		return 0, context.Canceled
	case !hasBody(m.code):
		return 0, http.ErrBodyNotAllowed
	case m.room >= 0 && int64(len(part)) > m.room:
		return 0, http.ErrContentLength
	}
	m.room -= int64(len(part))
	m.held = append(m.held, part...)
	if len(m.held) > m.limit && (m.begun || m.stream == nil || !m.stream.holdsConnection()) { // a slow client must not hold one
		if m.dropped == nil {
			m.dropped = sha256.New()
		}
		last := len(m.held) - 1
		m.dropped.Write(m.held[:last])
		m.pass(last)
		m.held, m.passed = append(m.held[:0], m.held[last]), 0
	}
	return len(part), nil
}

func hasBody(code int) bool { return code != http.StatusNoContent && code != http.StatusNotModified }

// WriteString implements [io.StringWriter].
func (m *recording) WriteString(part string) (int, error) { return m.Write([]byte(part)) }

// ReadFrom implements [io.ReaderFrom].
func (m *recording) ReadFrom(from io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{m}, from)
}

// Flush fixes the status and the header, as in net/http. It sends only events, or a part of a [stream].
func (m *recording) Flush() {
	m.WriteHeader(http.StatusOK)
	if !m.flushed {
		m.flushed, m.live = true, (m.stream != nil || m.hasEvents()) && m.showsItsEnd()
		m.sniff()
	}
	if m.live && !m.hijacked && (!m.whole || m.stream != nil) {
		m.pass(len(m.held))
		_ = http.NewResponseController(m.to).Flush() // a client that has gone will ask again
	}
}

func (m *recording) hasEvents() bool {
	switch media, _, _ := mime.ParseMediaType(m.final.Get("Content-Type")); media {
	case "text/event-stream", "application/x-ndjson", "application/jsonl", "application/json-seq":
		return true
	}
	return false
}

// showsItsEnd reports whether the client can tell the end of the response from a lost connection, and only when the handler has returned.
func (m *recording) showsItsEnd() bool {
	return m.room < 0 && hasBody(m.code) && m.request.Method != http.MethodHead && m.request.ProtoAtLeast(1, 1) &&
		m.final.Get("Transfer-Encoding") != "identity"
}

// sniff settles a missing Content-Type by what precedes the first Flush. The server would look at the whole body.
func (m *recording) sniff() {
	if _, set := m.final["Content-Type"]; set || m.begun || !hasBody(m.code) || m.final.Get("Content-Encoding") != "" {
		return
	}
	m.final["Content-Type"] = nil
	if len(m.held) > 0 {
		m.final.Set("Content-Type", http.DetectContentType(m.held))
	}
}

// pass sends the header, and what the client lacks of held[:end].
func (m *recording) pass(end int) {
	if !m.begun {
		if m.begun = true; m.stream != nil {
			m.stream.begin()
		}
		replace(m.to.Header(), m.final)
		writeHeader(m.to, m.code)
	}
	if end > m.passed {
		_, _ = m.to.Write(m.held[m.passed:end]) // a client that has gone will ask again
		m.passed = end
	}
}

// send writes the buffered rest of the response.
func (m *recording) send() {
	if m.hijacked {
		return
	}
	m.stream = nil // its handler has returned
	if m.begun {
		copyTrailers(m.to.Header(), m.final)
	}
	m.pass(len(m.held))
}

func replace(header, with http.Header) {
	clear(header)
	maps.Copy(header, with)
}
