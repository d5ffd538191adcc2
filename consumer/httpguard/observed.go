package httpguard

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// observed notes the status of an answer, and passes everything on.
type observed struct {
	http.ResponseWriter
	request *http.Request
	code    int
}

// writer returns o as a Hijacker or a Pusher if the server's writer is one.
func (o *observed) writer() http.ResponseWriter {
	_, hijacks := o.ResponseWriter.(http.Hijacker)
	pusher, pushes := o.ResponseWriter.(http.Pusher)
	switch {
	case hijacks && pushes:
		return struct {
			hijackable
			http.Pusher
		}{hijackable{o}, pusher}
	case hijacks:
		return hijackable{o}
	case pushes:
		return struct {
			*observed
			http.Pusher
		}{o, pusher}
	}
	return o
}

func (o *observed) note(code int) {
	if o.code == 0 {
		o.code = code
	}
}

func (o *observed) WriteHeader(code int) {
	if code >= http.StatusOK || code == http.StatusSwitchingProtocols {
		o.note(code)
	}
	o.ResponseWriter.WriteHeader(code)
}

func (o *observed) Write(part []byte) (int, error) {
	o.note(http.StatusOK)
	return o.ResponseWriter.Write(part)
}

func (o *observed) WriteString(part string) (int, error) {
	o.note(http.StatusOK)
	return io.WriteString(o.ResponseWriter, part)
}

// ReadFrom keeps the server's way of sending files.
func (o *observed) ReadFrom(from io.Reader) (n int64, err error) {
	if to, ok := o.ResponseWriter.(io.ReaderFrom); ok {
		n, err = to.ReadFrom(from)
	} else {
		n, err = io.Copy(o.ResponseWriter, from)
	}
	if n > 0 {
		o.note(http.StatusOK)
	}
	return n, err
}

// Flush implements [http.Flusher]. FlushError and Unwrap are for [http.ResponseController].
func (o *observed) Flush() { _ = o.FlushError() }

func (o *observed) FlushError() error {
	err := http.NewResponseController(o.ResponseWriter).Flush()
	if err == nil {
		o.note(http.StatusOK)
	}
	return err
}

func (o *observed) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// CloseNotify is for gin's Stream.
func (o *observed) CloseNotify() <-chan bool {
	if server, ok := o.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return server.CloseNotify()
	}
	return notifyAfter(o.request.Context())
}

// hijackable is observed on a connection that the handler can take over.
type hijackable struct{ *observed }

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	connection, buffered, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err == nil {
		h.note(http.StatusSwitchingProtocols)
	}
	return connection, buffered, err
}
