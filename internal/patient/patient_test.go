package patient_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/patient"
)

// pipes is a listener in a test's own time.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, open := <-p; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return new(net.UnixAddr) }

// talk returns the error of a handler that one client has called, with a body of 1,000 bytes.
func talk(t *testing.T, handle func(http.ResponseWriter, *http.Request) error, client func(net.Conn)) (err error) {
	synctest.Test(t, func(t *testing.T) {
		ended, listener := make(chan error, 1), make(pipes, 1)
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { ended <- handle(w, r) })}
		own, other := net.Pipe()
		listener <- other
		go func() { _ = patient.Serve(server, listener) }()
		_, err = io.WriteString(own, "POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 1000\r\n\r\n")
		require.NoError(t, err)
		go client(own)
		err = <-ended
		require.NoError(t, server.Close())
		time.Sleep(time.Hour) // the client ends
	})
	return err
}

func reading(_ http.ResponseWriter, r *http.Request) error {
	_, err := io.ReadAll(r.Body)
	return err
}

// sending sends a number of parts of 100 bytes, each after a pause.
func sending(parts int, pause time.Duration) func(net.Conn) {
	return func(to net.Conn) {
		for range parts {
			time.Sleep(pause)
			_, _ = io.WriteString(to, strings.Repeat("x", 100))
		}
	}
}

func TestServe_EndsAnUploadThatStandsStill(t *testing.T) {
	t.Parallel()
	hurried := func(w http.ResponseWriter, r *http.Request) error { patient.Hurry(r); return reading(w, r) }
	require.Error(t, talk(t, reading, sending(1, 0)))
	require.NoError(t, talk(t, reading, sending(10, patient.Stall-time.Second)))
	require.Error(t, talk(t, hurried, sending(10, 10*time.Second)))
	require.NoError(t, talk(t, hurried, sending(10, time.Second)))
}

func TestServe_LeavesAHandlerItsTimeAndItsOwnDeadline(t *testing.T) {
	t.Parallel()
	require.NoError(t, talk(t, func(w http.ResponseWriter, r *http.Request) error {
		time.Sleep(time.Hour)
		if err := reading(w, r); err != nil {
			return err
		}
		time.Sleep(time.Hour)
		return r.Context().Err()
	}, sending(10, 0)))
	require.NoError(t, talk(t, func(w http.ResponseWriter, r *http.Request) error {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Hour))
		return reading(w, r)
	}, sending(10, 2*patient.Stall)))
}

func TestServe_EndsAClientThatTakesNothing(t *testing.T) {
	t.Parallel()
	const size = 100_000
	answering := func(w http.ResponseWriter, r *http.Request) error {
		_ = reading(w, r)
		_, err := w.Write(make([]byte, size))
		return err
	}
	require.Error(t, talk(t, answering, sending(10, 0)))
	require.NoError(t, talk(t, answering, func(c net.Conn) {
		sending(10, 0)(c)
		for from, err := bufio.NewReader(c), error(nil); err == nil; time.Sleep(patient.Stall / 2) {
			_, err = from.Discard(4096)
		}
	}))
}
