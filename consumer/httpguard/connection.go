package httpguard

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// errHijack refuses Hijack for a guarded request.
var errHijack = fmt.Errorf("httpguard: Hijack: the answer could not be stored; exclude this request with Config.Applies: %w", http.ErrNotSupported)

// writerOf returns m as a Hijacker or a Pusher if the server's writer is one. Frameworks such as gin rely on that
// without a check.
func (g *Guard) writerOf(m *recording) http.ResponseWriter {
	_, hijacks := m.to.(http.Hijacker)
	pusher, pushes := m.to.(http.Pusher)
	switch {
	case hijacks && pushes:
		return struct {
			unhijackable
			http.Pusher
		}{unhijackable{m, g}, pusher}
	case hijacks:
		return unhijackable{m, g}
	case pushes:
		return struct {
			*recording
			http.Pusher
		}{m, pusher}
	}
	return m
}

// unhijackable is a recording whose Hijack says why it fails, unless it is of a stream.
type unhijackable struct {
	*recording
	guard *Guard
}

func (u unhijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if u.stream != nil {
		return u.hijack()
	}
	g := u.guard
	g.tally.Log(u.request.Context(), g.config.Logger, slog.LevelWarn, "hijack", "handler can't take over the connection",
		"guard", g.config.Name, "reason", errHijack)
	return nil, nil, errHijack
}

// CloseNotify reports the end of the handler's context, and not a disconnect: a handler that stopped for that would
// leave half an answer for the retry.
func (m *recording) CloseNotify() <-chan bool {
	m.listening.Store(true)
	return notifyAfter(m.request.Context())
}

// errStopped makes the outcome of an answer that may be incomplete unknown.
var errStopped = errors.New("handler has failed, or was stopped by HandlerTimeout, while it was answering")

// stopped reports whether an answer may be only a part, because the handler has failed, or CloseNotify has told it to stop.
func (m *recording) stopped() bool {
	told := m.listening.Load() && m.request.Context().Err() != nil
	return m.broken && m.whole || (m.broken || told) && m.code < http.StatusMultipleChoices
}

func notifyAfter(ctx context.Context) <-chan bool {
	over := make(chan bool, 1)
	context.AfterFunc(ctx, func() { over <- true })
	return over
}

// SetReadDeadline is for [http.ResponseController], as are SetWriteDeadline and EnableFullDuplex.
func (m *recording) SetReadDeadline(deadline time.Time) error {
	return http.NewResponseController(m.to).SetReadDeadline(deadline)
}

// SetWriteDeadline lets a slow handler extend the server's write deadline.
func (m *recording) SetWriteDeadline(deadline time.Time) error {
	return http.NewResponseController(m.to).SetWriteDeadline(deadline)
}

// EnableFullDuplex has nothing to do: the body is in memory, so the handler can read it after it has written.
func (m *recording) EnableFullDuplex() error { return nil }
