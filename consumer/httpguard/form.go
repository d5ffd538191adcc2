package httpguard

import (
	"bufio"
	"bytes"
	"encoding/json"
	"mime"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
)

// sortedForm returns a form with its fields in the order of their names, since clients that keep them in a map send them in any order.
// The values of one name keep their order. Any other body, and a form that can't be read, is returned as it is.
//
// Invariant: its result never changes, since fingerprints are made of it.
func sortedForm(r *http.Request, body []byte) []byte {
	switch media, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); {
	case media == "multipart/form-data" && parameters["boundary"] != "":
		return sortedParts(body, parameters["boundary"])
	case media == "application/x-www-form-urlencoded" && !json.Valid(body): // curl sends JSON under this type
		if values, err := url.ParseQuery(string(body)); err == nil {
			return []byte(values.Encode())
		}
	}
	return body
}

// mostParts is as many as net/http reads of a form. A body with more is compared as it is.
const mostParts = 1000

// sortedParts moves whole parts, and changes no byte of them.
func sortedParts(body []byte, boundary string) []byte {
	first, between := []byte("--"+boundary), []byte("\r\n--"+boundary)
	pieces := bytes.SplitN(bytes.TrimPrefix(body, first), between, mostParts+1)
	last := len(pieces) - 1
	if !bytes.HasPrefix(body, first) || !bytes.HasPrefix(pieces[last], []byte("--")) {
		return body
	}
	type part struct {
		name  string
		whole []byte
	}
	parts, reader := make([]part, last), bufio.NewReader(nil)
	for i, piece := range pieces[:last] {
		head, _, _ := bytes.Cut(piece, []byte("\r\n\r\n"))
		reader.Reset(bytes.NewReader(bytes.TrimPrefix(head, []byte("\r\n"))))
		header, _ := textproto.NewReader(reader).ReadMIMEHeader() // it ends with io.EOF
		_, disposition, _ := mime.ParseMediaType(header.Get("Content-Disposition"))
		if parts[i] = (part{disposition["name"], piece}); parts[i].name == "" {
			return body
		}
	}
	byName := func(a, b part) int { return strings.Compare(a.name, b.name) }
	if slices.IsSortedFunc(parts, byName) {
		return body
	}
	slices.SortStableFunc(parts, byName)
	sorted := append(make([]byte, 0, len(body)), first...)
	for _, one := range parts {
		sorted = append(append(sorted, one.whole...), between...)
	}
	return append(sorted, pieces[last]...)
}
