package provider

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Recall describes an endpoint that returns the provider's original answer for a key. After a 409, a [Transport]
// queries it with the call's host and headers, and returns that answer instead. If there is none, or it exceeds 1
// MiB, the 409 is returned.
type Recall struct {
	// Path is the path to GET, such as "/*/*/responses/{key}". Each * is replaced with the corresponding segment of
	// the call's path. Required.
	Path string
	// Status and Body name the members of the JSON object that hold the first answer. Required.
	Status, Body string
}

// maxRecallBytes is ample for a payment response.
const maxRecallBytes = 1 << 20

func (r *Recall) validate() error {
	if r != nil && (!strings.HasPrefix(r.Path, "/") || !strings.Contains(r.Path, "{key}") || r.Status == "" || r.Body == "") {
		return errors.New("want a Path that begins with / and has {key}, a Status and a Body")
	}
	return nil
}

// path returns the recall path for a call.
func (r *Recall) path(called, key string) string {
	parts, from := strings.Split(r.Path, "/"), strings.Split(called, "/")
	for i := range min(len(parts), len(from)) {
		if parts[i] == "*" {
			parts[i] = from[i]
		}
	}
	return strings.ReplaceAll(strings.Join(parts, "/"), "{key}", key)
}

// recall returns the first answer for key, or nil if it is unavailable. It discards errors, which may contain the URL
// and so the key.
func (t *Transport) recall(call *http.Request, key string) *http.Response {
	where := t.profile.Recall
	ask := call.Clone(call.Context())
	ask.Method, ask.Body, ask.GetBody, ask.ContentLength, ask.TransferEncoding = http.MethodGet, nil, nil, 0, nil
	ask.URL.Path, ask.URL.RawPath, ask.URL.RawQuery = where.path(call.URL.Path, key), "", ""
	dropHeaders(ask.Header, t.profile.Header, "Content-Type", "Content-Length", "Accept-Encoding")
	answer, err := t.config.Base.RoundTrip(ask)
	if err != nil {
		return nil
	}
	defer func() { _ = answer.Body.Close() }()
	var members map[string]json.RawMessage
	if answer.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(answer.Body, maxRecallBytes)).Decode(&members) != nil {
		return nil
	}
	status, err := strconv.Atoi(strings.Trim(string(members[where.Status]), `"`)) // Mangopay writes it as a text
	body := members[where.Body]
	if err != nil || status < 200 || status > 599 || body == nil {
		return nil
	}
	return &http.Response{
		Status: fmt.Sprint(status, " ", http.StatusText(status)), StatusCode: status,
		Proto: answer.Proto, ProtoMajor: answer.ProtoMajor, ProtoMinor: answer.ProtoMinor,
		Header: http.Header{"Content-Type": {"application/json"}}, Request: call,
		Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
}
