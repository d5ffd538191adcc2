package provider

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
)

// hasEffect reports whether requests of this method may change something.
func hasEffect(method string) bool {
	switch method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return false
	}
	return true
}

// takeBody reads and closes the request's body. Some SDKs, such as gocardless-pro-go, try again with the
// request whose body the first try has used up.
func takeBody(req *http.Request, limit int64) ([]byte, error) {
	if req.Body == nil {
		return nil, nil
	}
	body, err := readBody(req.Body, limit)
	switch {
	case err != nil || len(body) > 0 && int64(len(body)) >= req.ContentLength:
		return body, err
	case req.GetBody != nil:
		again, err := req.GetBody()
		if err != nil {
			return nil, fmt.Errorf("read request: %w", err)
		}
		return readBody(again, limit)
	case req.ContentLength > 0:
		return nil, errors.New("body of the request was read before; make a new request for each try, or set its GetBody")
	}
	return body, nil
}

func readBody(from io.ReadCloser, limit int64) ([]byte, error) {
	defer func() { _ = from.Close() }()
	body, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read request: %w", err)
	}
	if int64(len(body)) > limit {
		return nil, fmt.Errorf("request has more than %d bytes; raise MaxRequestBytes", limit)
	}
	return body, nil
}

// copyRequest returns a request like req that can be read as often as it takes.
func copyRequest(req *http.Request, body []byte) *http.Request {
	sent := req.Clone(req.Context())
	if req.Body != nil && req.Body != http.NoBody {
		sent.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		sent.Body, _ = sent.GetBody()
	}
	return sent
}

// dropHeaders removes headers however their names are written.
func dropHeaders(header http.Header, names ...string) {
	for present := range header {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(present, name) }) {
			delete(header, present)
		}
	}
}

// headerOf returns the first value of a header, or "". Some SDKs don't canonicalize header names.
func headerOf(header http.Header, name string) string {
	for present, values := range header {
		if strings.EqualFold(present, name) && len(values) > 0 {
			return values[0]
		}
	}
	return ""
}

// headerValues returns the values of the named headers, however their names are written.
func headerValues(header http.Header, names []string) dedup.Value {
	all := make([]dedup.Value, len(names))
	for i, name := range names {
		var values []dedup.Value
		for present, texts := range header {
			for _, text := range texts {
				if strings.EqualFold(present, name) && text != "" {
					values = append(values, dedup.Bytes([]byte(text)))
				}
			}
		}
		all[i] = dedup.Set(values...)
	}
	return dedup.List(all...)
}

// operationOf returns the request's method and path, with * for each segment that has a digit. Such a segment may be
// an id, or a version that an SDK upgrade changes. The parameters detect a difference between tries; in the operation
// it would produce a new key. For ids without a digit, see [run.checkIDs].
func operationOf(req *http.Request) string {
	parts := strings.Split(req.URL.EscapedPath(), "/")
	for i, part := range parts {
		if strings.ContainsAny(part, "0123456789") {
			parts[i] = "*"
		}
	}
	return req.Method + " " + strings.Join(parts, "/")
}

// parametersOf returns the whole request except its headers, so that a changed request is never silently replayed.
func parametersOf(req *http.Request, body []byte) (map[string]dedup.Value, error) {
	return map[string]dedup.Value{
		"method": dedup.String(req.Method),
		"path":   dedup.String(req.URL.EscapedPath()),
		"query":  dedup.String(req.URL.RawQuery),
		"body":   bodyValue(req.Header.Get("Content-Type"), body),
	}, nil
}

// bodyValue normalizes what an SDK may vary between runs: the order of JSON members and form fields, and the
// multipart boundary.
func bodyValue(contentType string, body []byte) dedup.Value {
	media, parameters, _ := mime.ParseMediaType(contentType)
	switch {
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		if document, err := dedup.ParseJSON(body); err == nil {
			return document
		}
	case isForm(media) && utf8.Valid(body):
		if form, err := url.ParseQuery(string(body)); err == nil && validForm(form) {
			return formValue(form)
		}
	case strings.HasPrefix(media, "multipart/") && parameters["boundary"] != "":
		return dedup.Bytes(bytes.ReplaceAll(body, []byte(parameters["boundary"]), []byte("boundary")))
	}
	return dedup.Bytes(body)
}

func isForm(media string) bool { return media == "application/x-www-form-urlencoded" }

func formValue(form url.Values) dedup.Value {
	members := make(map[string]dedup.Value, len(form))
	for name, texts := range form {
		items := make([]dedup.Value, len(texts))
		for i, text := range texts {
			items[i] = dedup.String(text)
		}
		members[name] = dedup.List(items...)
	}
	return dedup.Object(members)
}

// validForm reports whether the form is still text once it is unescaped.
func validForm(form url.Values) bool {
	for name, texts := range form {
		if !utf8.ValidString(name) || !utf8.ValidString(strings.Join(texts, "")) {
			return false
		}
	}
	return true
}

// asksForToken reports whether a request is one of OAuth 2.0 for a token. SDKs send it by the
// same client; it moves no money, and a replayed token would be an old one.
func asksForToken(req *http.Request, body []byte) bool {
	media, _, _ := mime.ParseMediaType(req.Header.Get("Content-Type"))
	if !isForm(media) {
		return false
	}
	form, err := url.ParseQuery(string(body))
	return err == nil && form.Has("grant_type")
}
