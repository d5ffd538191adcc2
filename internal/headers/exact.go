package headers

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
)

// Restore is the header of a redriven copy that holds its [Exact]. The relay applies and removes it.
const Restore = "oncebox_restore"

// Base64 ends the name under which a subscriber puts a binary value into metadata.
const Base64 = "_base64"

// Exact is what a broker has carried and the outbox can't store as text.
type Exact struct {
	// ID and Key replace the stand-ins that the outbox has, unless they are empty.
	ID  []byte `json:"id,omitempty"`
	Key []byte `json:"key,omitempty"`
	// Binary names the headers that are stored in base64, under their name and [Base64].
	Binary []string `json:"binary,omitempty"`
	// Headers are those that are not stored at all.
	Headers []Field `json:"headers,omitempty"`
}

// Field is a header, or a part of one.
type Field struct {
	Name []byte `json:"n,omitempty"`
	// Value is nil for a null value.
	Value []byte `json:"v"`
	// Type is the Go type of an AMQP value, and Items the members of a table or a list.
	Type  string  `json:"t,omitempty"`
	Items []Field `json:"i,omitempty"`
}

// Encode returns an [Exact] or a [Wire] as a header's value. It is empty if there is nothing to say.
func Encode[T Exact | Wire](what T) string {
	encoded, _ := json.Marshal(what) // neither has a type that could fail
	if string(encoded) == "{}" {
		return ""
	}
	return string(plainJSON(encoded))
}

// plainJSON escapes DEL, the one control character that package json writes as it is.
func plainJSON(encoded []byte) []byte {
	return bytes.ReplaceAll(encoded, []byte{0x7f}, []byte(`\u007f`))
}

// Decode undoes [Encode]. A value that is empty or malformed gives the zero value.
func Decode[T Exact | Wire](value string) (what T) {
	if value == "" || json.Unmarshal([]byte(value), &what) != nil {
		return *new(T)
	}
	return what
}

// Apply puts the headers back.
func (e Exact) Apply(to map[string]string) {
	for _, name := range e.Binary {
		encoded, there := to[name+Base64]
		if value, err := base64.StdEncoding.DecodeString(encoded); there && err == nil {
			delete(to, name+Base64)
			to[name] = string(value)
		}
	}
	for _, one := range e.Headers {
		to[string(one.Name)] = string(one.Value)
	}
}
