package httpguard

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// call runs next with inner, a copy of r. What next leaves in the copy goes back to r, where middleware looks for the
// route. Temporary files are removed when the request ends.
func call(next http.Handler, w http.ResponseWriter, inner, r *http.Request) {
	defer func() {
		copyRoute(r, inner)
		if r.Form == nil && inner.Form != nil || r.MultipartForm != inner.MultipartForm {
			r.Form, r.PostForm, r.MultipartForm = inner.Form, inner.PostForm, inner.MultipartForm
		}
		if form := r.MultipartForm; form != nil { // no server removes them after a panic, behind chi, or over HTTP/2
			context.AfterFunc(r.Context(), func() { _ = form.RemoveAll() })
		}
	}()
	next.ServeHTTP(w, inner)
}

// copyRoute copies the pattern that a router has matched, and the values of its wildcards.
func copyRoute(to, from *http.Request) {
	if to.Pattern == from.Pattern {
		return
	}
	to.Pattern = from.Pattern
	for segment := range strings.SplitSeq(from.Pattern, "/") {
		if name, wild := strings.CutPrefix(segment, "{"); wild && name != "$}" {
			name = strings.TrimRight(name, ".}")
			to.SetPathValue(name, from.PathValue(name))
		}
	}
}

// abort cuts the response off, so that the client does not take it for complete.
func abort(w http.ResponseWriter, r *http.Request) {
	cut(w)
	removeUploads(r)
	panic(http.ErrAbortHandler)
}

// cut makes the server fail to end the response, also if middleware recovers from the panic that follows.
func cut(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0)) // a writer that hides it leaves only the panic
}

// removeUploads removes a form's temporary files.
func removeUploads(r *http.Request) {
	if r.MultipartForm != nil {
		_ = r.MultipartForm.RemoveAll() // as the server does
	}
}
