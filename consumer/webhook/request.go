package webhook

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/text/jsontree"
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
	node     jsontree.Node            // the body, indexed on first use
	top      map[string]jsontree.Node // its members
	inner    map[string]*Request      // those of them that a path has led through
	fetched  []byte                   // what a verifier got from the sender, for its reader
	most     int                      // how many events it may have; 0 is any number
}

// Errors for a malformed body. They never quote it.
var (
	errNotJSON   = errors.New("body is not JSON")
	errNotList   = errors.New("events are not in a JSON list")
	errNotObject = errors.New("is not in a JSON object")
	errNotForm   = errors.New("body is not a form")
)

// JSON parses the body as one document, as [dedup.ParseJSONUpTo] does. Errors never quote the body.
func (r *Request) JSON() (dedup.Value, error) {
	if !r.parsed {
		r.document, r.fault = dedup.ParseJSONUpTo(r.Body, len(r.Body))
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
	node, err := r.at(path)
	switch {
	case err != nil:
		return "", err
	case node.IsObject(): // only its kind matters, and it may be large
		return dedup.Object(nil).KeyText()
	case node.IsList():
		return dedup.List().KeyText()
	}
	value, err := dedup.ParseJSON(node.Raw())
	if err != nil {
		return "", err
	}
	return value.KeyText()
}

// root returns the body, or an absent node if that is not JSON.
func (r *Request) root() jsontree.Node {
	if !r.node.Exists() {
		r.node, _ = jsontree.Parse(r.Body)
	}
	return r.node
}

// at returns the value at a dotted path. Only the objects along the path are checked, so that no other part of an
// event can prevent storing it.
func (r *Request) at(path string) (_ jsontree.Node, err error) {
	if r.top == nil {
		if r.top, err = distinctMembers(r.root()); err != nil {
			return jsontree.Node{}, err
		}
	}
	name, rest, nested := strings.Cut(path, ".")
	value, found := r.top[name]
	switch {
	case !found:
		return value, errors.New("is missing")
	case !nested:
		return value, nil
	case r.inner == nil:
		r.inner = make(map[string]*Request)
	}
	if r.inner[name] == nil {
		r.inner[name] = r.element(value)
	}
	return r.inner[name].at(rest)
}

// part returns a copy of the request with the given part as its body.
func (r *Request) part(body []byte) *Request {
	return &Request{Header: r.Header, Query: r.Query, Body: body, At: r.At, most: r.most}
}

// element is part for a value within the body.
func (r *Request) element(node jsontree.Node) *Request {
	part := r.part(node.Raw())
	part.node = node
	return part
}

// distinctMembers rejects duplicate names: parsers differ in which one they use.
func distinctMembers(object jsontree.Node) (map[string]jsontree.Node, error) {
	switch found := object.ByName(); {
	case !object.Exists():
		return nil, errNotJSON
	case !object.IsObject():
		return nil, errNotObject
	case len(found) < object.Len():
		return nil, errors.New("object has a member twice")
	default:
		return found, nil
	}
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
