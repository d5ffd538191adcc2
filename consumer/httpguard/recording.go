package httpguard

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"maps"
	"net/http"
	"time"
)

// recording buffers a handler's response until its record is settled. A response too large to store is sent early
// except for its last byte, so that no client considers it complete.
type recording struct {
	to     http.ResponseWriter
	before http.Header // what others had set when the handler began
	header http.Header // the handler's
	code   int         // zero until the handler has written it
	final  http.Header // the header as it was then
	held   []byte
	limit  int
	sent   hash.Hash // of the body bytes already sent; nil if there are none
}

func newRecording(to http.ResponseWriter, limit int) *recording {
	return &recording{to: to, before: to.Header().Clone(), header: to.Header().Clone(), limit: limit}
}

// Header is the header that will be sent.
func (m *recording) Header() http.Header { return m.header }

// WriteHeader keeps the status code. Interim answers are dropped.
func (m *recording) WriteHeader(code int) {
	if code < 100 || code > 999 {
		panic(fmt.Sprintf("status code %d has not three digits", code)) // as net/http does, which would do it too late
	}
	if m.code == 0 && code >= 200 {
		m.code, m.final = code, m.header.Clone()
	}
}

// Write buffers part of the body. It never fails: a disconnected client will retry.
func (m *recording) Write(part []byte) (int, error) {
	if m.code == 0 {
		m.WriteHeader(http.StatusOK)
	}
	m.held = append(m.held, part...)
	if len(m.held) > m.limit {
		if !m.left() {
			m.begin()
			m.sent = sha256.New()
		}
		last := len(m.held) - 1
		m.sent.Write(m.held[:last])
		_, _ = m.to.Write(m.held[:last])
		m.held = append(m.held[:0], m.held[last])
	}
	return len(part), nil
}

// Flush does nothing. It exists because some handlers fail without an [http.Flusher].
func (m *recording) Flush() {}

// SetReadDeadline is for [http.ResponseController], as is SetWriteDeadline.
func (m *recording) SetReadDeadline(deadline time.Time) error {
	return http.NewResponseController(m.to).SetReadDeadline(deadline)
}

// SetWriteDeadline lets a slow handler extend the server's write deadline.
func (m *recording) SetWriteDeadline(deadline time.Time) error {
	return http.NewResponseController(m.to).SetWriteDeadline(deadline)
}

// left reports whether a part of the answer has been sent.
func (m *recording) left() bool { return m.sent != nil }

func (m *recording) begin() {
	header := m.to.Header()
	clear(header)
	maps.Copy(header, m.final)
	m.to.WriteHeader(m.code)
}

// send writes the buffered rest of the response.
func (m *recording) send() {
	if m.left() {
		maps.Copy(m.to.Header(), m.final) // only trailers can still leave
	} else {
		m.begin()
	}
	_, _ = m.to.Write(m.held)
}
