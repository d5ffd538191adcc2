package httpguard

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
)

// stream is the context of a request that only reads, and to which a transactional guard does not apply. Its answer is not stored, so
// its handler may flush it, or take over the connection. From then on the context ends with the client, and no longer with
// HandlerTimeout, unless the request holds a connection to the database.
type stream struct {
	context.Context //nolint:containedctx // it is one
	guard           *Guard
	client          *http.Request
	tx              store.Tracking // nil if the transaction holds a connection in any case
	done            chan struct{}

	mu    sync.Mutex // guards the rest
	begun bool
	err   error
}

// newStream returns one that must be ended.
func (g *Guard) newStream(timed context.Context, client *http.Request, tx store.Tracking) *stream {
	s := &stream{Context: timed, guard: g, client: client, tx: tx, done: make(chan struct{})}
	context.AfterFunc(timed, s.expire)
	return s
}

// expire comes again after each HandlerTimeout, since the handler may take a connection at any time.
func (s *stream) expire() {
	if !s.lasts() {
		s.end(s.Context.Err())
	} else if s.Err() == nil {
		time.AfterFunc(s.guard.config.HandlerTimeout, s.expire)
	}
}

func (s *stream) holdsConnection() bool { return s.tx == nil || s.tx.Used() }

func (s *stream) lasts() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.begun && !s.holdsConnection()
}

// begin is called when a part of the answer leaves.
func (s *stream) begin() {
	s.mu.Lock()
	s.begun = true
	s.mu.Unlock()
	context.AfterFunc(s.client.Context(), func() { s.end(context.Canceled) })
	if g := s.guard; s.holdsConnection() {
		g.tally.Log(s, g.config.Logger, slog.LevelWarn, "stream", "a stream holds a transaction, and ends with HandlerTimeout",
			"guard", g.config.Name, "next", "if it is to last, serve it outside the endpoint")
	}
}

func (s *stream) end(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = why
		close(s.done)
	}
}

func (s *stream) Done() <-chan struct{} { return s.done }

func (s *stream) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *stream) Deadline() (at time.Time, has bool) {
	if s.lasts() || s.Context.Err() != nil && s.Err() == nil {
		return at, false
	}
	return s.Context.Deadline()
}

// hijack gives the handler of a stream its client's connection.
func (m *recording) hijack() (net.Conn, *bufio.ReadWriter, error) {
	if m.switches {
		replace(m.to.Header(), m.header)
		m.to.WriteHeader(http.StatusSwitchingProtocols)
	}
	conn, buffers, err := http.NewResponseController(m.to).Hijack()
	if err == nil {
		m.hijacked, m.begun, m.code, m.final = true, true, http.StatusSwitchingProtocols, m.header
		m.stream.begin()
	}
	return conn, buffers, err
}
