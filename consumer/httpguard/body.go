package httpguard

import (
	"bytes"
	"errors"
	"io"
	"net/http"

	"github.com/oncebox/oncebox/internal/patient"
)

// readBody reads the request body, and replaces r.Body so that the handler can read it again.
func (g *Guard) readBody(r *http.Request) (body []byte, _ *problem) {
	if r.ContentLength > g.config.MaxBodyBytes && expects(r) { // the client need not send it
		return nil, tooLarge()
	}
	var err error
	if r.Body != nil && r.Body != http.NoBody {
		patient.Hurry(r)
		body, err = io.ReadAll(io.LimitReader(r.Body, g.config.MaxBodyBytes+1))
		r.Body = &unread{read: body, failure: err, ReadCloser: r.Body}
	}
	_, limited := errors.AsType[*http.MaxBytesError](err)
	switch {
	case limited, int64(len(body)) > g.config.MaxBodyBytes:
		return nil, tooLarge()
	case err != nil:
		return nil, refuse(http.StatusBadRequest, "body_incomplete", "The body of this request did not come whole.")
	case len(body) == 0 && len(r.PostForm) > 0 && r.MultipartForm == nil:
		return []byte(r.PostForm.Encode()), nil // earlier middleware, such as a CSRF check, parsed the form
	case len(body) == 0 && r.ContentLength > 0, r.MultipartForm != nil && len(bytes.TrimSpace(body)) == 0:
		return nil, refuse(http.StatusInternalServerError, "body_gone", "The body of this request was read before it could be compared.")
	}
	return body, nil
}

// expects reports whether the client waits for 100 Continue before it sends the body. The server of HTTP/2 removes the
// header.
func expects(r *http.Request) bool { return r.Header.Get("Expect") != "" }

func tooLarge() *problem {
	return refuse(http.StatusRequestEntityTooLarge, "body_too_large", "The body of this request is too large.")
}

// unread is a body with the bytes already read put back in front.
type unread struct {
	io.ReadCloser
	read []byte
	// failure ended the reading. The server's body reports it only once, and then looks complete.
	failure error
}

func (u *unread) Read(into []byte) (int, error) {
	switch {
	case len(u.read) > 0:
		n := copy(into, u.read)
		u.read = u.read[n:]
		return n, nil
	case u.failure != nil:
		return 0, u.failure
	}
	return u.ReadCloser.Read(into)
}
