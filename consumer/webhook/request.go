package webhook

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Request is a request as it was received. It is not safe for concurrent use.
type Request struct {
	// Header holds the request headers.
	Header http.Header
	// Query is the query of its URL, still encoded.
	Query string
	// Body is its body; inside a [List], one element.
	Body []byte
	// At is the time of arrival, according to [Config.Now].
	At time.Time

	parsed   bool
	document dedup.Value
	fault    error
	top      members // of the body, parsed on first use
	fetched  []byte  // what a verifier got from the sender, for its reader
}

// Errors for a malformed body. They never quote it.
var (
	errNotJSON   = errors.New("body is not JSON")
	errNotList   = errors.New("events are not in a JSON list")
	errNotObject = errors.New("is not in a JSON object")
	errNotForm   = errors.New("body is not a form")
)

// JSON parses the body as one document of at most [dedup.MaxJSONBytes]. Errors never quote the body.
func (r *Request) JSON() (dedup.Value, error) {
	if !r.parsed {
		r.document, r.fault = dedup.ParseJSON(r.Body)
		r.parsed = true
	}
	return r.document, r.fault
}

// Field returns the string or integer at a dotted path of the JSON body, such as "data.id", or "" if there is none.
// It works on a body of any size.
func (r *Request) Field(path string) string {
	text, _ := r.text(path)
	return text
}

func (r *Request) text(path string) (string, error) {
	raw, err := r.raw(path)
	if err != nil {
		return "", err
	}
	value, err := dedup.ParseJSON(raw)
	if err != nil {
		return "", err
	}
	return value.KeyText()
}

// raw returns the unparsed value at a dotted path. Only the objects along the path are parsed, so that no other
// part of an event can prevent storing it.
func (r *Request) raw(path string) (_ json.RawMessage, err error) {
	if r.top == nil {
		if r.top, err = distinctMembers(r.Body); err != nil {
			return nil, err
		}
	}
	name, rest, nested := strings.Cut(path, ".")
	value, found := r.top[name]
	switch {
	case !found:
		return nil, errors.New("is missing")
	case nested:
		return r.part(value).raw(rest)
	}
	return value, nil
}

// part returns a copy of the request with the given part as its body.
func (r *Request) part(body []byte) *Request {
	return &Request{Header: r.Header, Query: r.Query, Body: body, At: r.At}
}

// distinctMembers parses an object and rejects duplicate names: parsers differ in which one they use.
func distinctMembers(object []byte) (members, error) {
	if !json.Valid(object) {
		return nil, errNotJSON
	}
	decoder := json.NewDecoder(bytes.NewReader(object))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return nil, errNotObject
	}
	found := make(members)
	for decoder.More() {
		token, _ := decoder.Token()
		name, _ := token.(string)
		var value json.RawMessage
		if decoder.Decode(&value) != nil {
			return nil, errNotJSON
		}
		if found[name] != nil {
			return nil, errors.New("object has a member twice")
		}
		found[name] = value
	}
	return found, nil
}

// members holds the raw members of a JSON object, some of which the sender signs. Parsing them is cheap enough to
// do before the request is verified.
type members map[string]json.RawMessage

func membersOf(object []byte) (found members) {
	_ = json.Unmarshal(object, &found) // anything but an object has no members
	return found
}

// text returns the signed member at a dotted path, such as "amount.value", or "" if there is no such text. ok is
// false if another member's name differs only in case: that member is unsigned, and consumers that decode with
// encoding/json may read it instead.
func (m members) text(path string) (text string, ok bool) {
	name, rest, nested := strings.Cut(path, ".")
	for other := range m {
		if other != name && strings.EqualFold(other, name) {
			return "", false
		}
	}
	value := m[name]
	switch {
	case nested:
		return membersOf(value).text(rest)
	case len(value) == 0 || value[0] == '{' || value[0] == '[': // large, perhaps
		return "", true
	}
	scalar, _ := dedup.ParseJSON(value)
	text, _ = scalar.KeyText()
	return text, true
}
