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

// field is a piece of a form's body, with its name.
type field struct {
	name  string
	whole []byte
}

// sortedForm returns a form with its fields in the order of their names, since clients that keep them in a map send them in any order.
// Any other body, and a multipart form that can't be read, is returned as it is.
//
// Invariant: its result never changes, since fingerprints are made of it.
func sortedForm(r *http.Request, body []byte) []byte {
	switch media, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); {
	case media == "multipart/form-data" && parameters["boundary"] != "":
		return sortedParts(body, parameters["boundary"])
	case media == "application/x-www-form-urlencoded" && !json.Valid(body): // curl sends JSON under this type
		return sortedPairs(body)
	}
	return body
}

// mostFields bounds the memory for sorting. It is as many as net/http reads of a form. A body with more is compared as it is.
const mostFields = 10_000

// byName leaves the order within a list to a stable sort. A list is the fields whose names are equal, or equal up to "[]".
func byName(a, b field) int {
	first, _, _ := strings.Cut(a.name, "[]")
	second, _, _ := strings.Cut(b.name, "[]")
	return strings.Compare(first, second)
}

func joinSorted(fields []field, between []byte) []byte {
	slices.SortStableFunc(fields, byName)
	pieces := make([][]byte, len(fields))
	for i, one := range fields {
		pieces[i] = one.whole
	}
	return bytes.Join(pieces, between)
}

// sortedPairs also escapes each pair as [url.Values] does, unless servers may differ in how they read it.
func sortedPairs(body []byte) []byte {
	pairs := bytes.SplitN(body, []byte("&"), mostFields+1)
	if len(pairs) > mostFields {
		return body
	}
	fields := make([]field, len(pairs))
	for i, pair := range pairs {
		name, _, hasValue := bytes.Cut(pair, []byte("="))
		fields[i] = field{string(name), pair}
		if plain, err := url.QueryUnescape(fields[i].name); err == nil {
			fields[i].name = plain
		}
		if values, err := url.ParseQuery(string(pair)); err == nil && hasValue {
			fields[i].whole = []byte(values.Encode())
		}
	}
	return joinSorted(fields, []byte("&"))
}

// sortedParts moves whole parts, and changes no byte of them.
func sortedParts(body []byte, boundary string) []byte {
	first, between := []byte("--"+boundary), []byte("\r\n--"+boundary)
	pieces := bytes.SplitN(bytes.TrimPrefix(body, first), between, mostFields+1)
	last := len(pieces) - 1
	if !bytes.HasPrefix(body, first) || last == 0 || !bytes.HasPrefix(pieces[last], []byte("--")) {
		return body
	}
	fields, reader := make([]field, last), bufio.NewReader(nil)
	for i, piece := range pieces[:last] {
		head, _, _ := bytes.Cut(piece, []byte("\r\n\r\n"))
		reader.Reset(bytes.NewReader(bytes.TrimPrefix(head, []byte("\r\n"))))
		header, _ := textproto.NewReader(reader).ReadMIMEHeader() // it ends with io.EOF
		_, disposition, _ := mime.ParseMediaType(header.Get("Content-Disposition"))
		if fields[i] = (field{disposition["name"], piece}); fields[i].name == "" {
			return body
		}
	}
	if slices.IsSortedFunc(fields, byName) { // an upload is not copied
		return body
	}
	return slices.Concat(first, joinSorted(fields, between), between, pieces[last])
}
