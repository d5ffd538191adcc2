package httpguard

import (
	"bytes"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// requestFields are compared between requests of one key.
//
// Invariant: these fields and their encoding never change. With different digests, a new release would refuse
// retries of requests that the old one handled.
var requestFields = []dedup.Field{{Name: "method"}, {Name: "path"}, {Name: "query"}, {Name: "media"}, {Name: "body"}}

func newSchema(pepper []byte, fields ...dedup.Field) dedup.Schema {
	return dedup.Schema{Action: "http", Fields: fields, Pepper: pepper}
}

// fingerprint digests a request. Config.Fields apply to a body of up to fieldsUpTo bytes.
func (g *Guard) fingerprint(r *http.Request, body []byte, fieldsUpTo int) (dedup.Fingerprint, error) {
	media, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return g.request.Fingerprint(map[string]dedup.Value{
		"method": dedup.Bytes([]byte(r.Method)),
		"path":   dedup.Bytes([]byte(pathOf(r))),
		"query":  dedup.Bytes([]byte(queryOf(r.URL))),
		"media":  dedup.Bytes([]byte(media)),
		"body":   g.content(media, parameters["boundary"], body, fieldsUpTo),
	})
}

// queryOf returns a query in the order of its names.
func queryOf(u *url.URL) string {
	if values, err := url.ParseQuery(u.RawQuery); err == nil {
		return values.Encode()
	}
	return u.RawQuery
}

// pathOf returns the path that the guard sees, preceded by the one that the client sent if they differ:
// [http.StripPrefix] may remove the part that distinguishes two endpoints.
func pathOf(r *http.Request) string {
	path := r.URL.EscapedPath()
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil && sent.EscapedPath() != path {
		return sent.EscapedPath() + " " + path
	}
	return path
}

// content returns the body's value in the fingerprint. JSON is compared by value, since some clients reorder its
// members on each attempt. Above dedup.MaxJSONBytes only Config.Fields are, and any other body byte for byte.
func (g *Guard) content(media, boundary string, body []byte, fieldsUpTo int) dedup.Value {
	isJSON := (media == "application/json" || strings.HasSuffix(media, "+json")) && len(body) <= dedup.MaxJSONBytes
	if isJSON || len(g.config.Fields) > 0 {
		document, err := dedup.ParseJSONUpTo(body, fieldsUpTo)
		if fields, ok := g.fieldsOf(document); ok {
			return fields
		} else if isJSON && err == nil {
			return document
		}
	}
	if boundary != "" { // clients generate a new multipart boundary for each attempt
		body = bytes.ReplaceAll(body, []byte("--"+boundary), []byte("--"))
	}
	return dedup.Bytes(body)
}

// fieldsOf digests the fields in [Config.Fields]. ok is false if the document is unreadable or has none of them. It
// must then be compared in full, or all such requests would be equal.
func (g *Guard) fieldsOf(document dedup.Value) (digest dedup.Value, ok bool) {
	values := make(map[string]dedup.Value)
	for _, field := range g.config.Fields {
		values[field.Name] = document.Lookup(field.Name)
		ok = ok || !values[field.Name].IsZero()
	}
	if !ok {
		return dedup.Value{}, false
	}
	made, err := g.fields.Fingerprint(values)
	return dedup.Bytes(made.Bytes()), err == nil
}
