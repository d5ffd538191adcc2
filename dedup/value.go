package dedup

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// valueKind tells values apart that would print alike: the string "1" and the number 1, a
// missing field, a null and an empty string.
type valueKind byte

// The kinds of values. Their numbers are part of the encoding and never change.
const (
	absentKind valueKind = iota
	nullKind
	stringKind
	intKind
	decimalKind
	boolKind
	bytesKind
	timeKind
	jsonKind
	listKind
	setKind
)

var kindNames = [...]string{"absent", "null", "string", "int", "decimal", "bool", "bytes", "time", "json", "list", "set"}

func (k valueKind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "unknown"
}

// Value is a field's value. Values of different kinds, such as the string "1" and the number 1, differ. The zero Value
// is absent.
type Value struct {
	_      [0]func() // == would compare the addresses of contents
	kind   valueKind
	halves bool // text has unpaired surrogates, so it is not valid UTF-8
	// zeros counts those that are left out of a number's text, at the byte zerosAt: 1e399 has 400 digits.
	zeros, zerosAt uint16
	text           string    // scalars, in canonical form
	contents       *contents // lists, sets and JSON objects, unless they are empty
}

// contents are the values within a value. They never change.
type contents struct {
	items []Value // of a list; of a set, in the order of their encodings and without repetition
	// named are the members of a JSON object, in the order of their names. Nested lists take a fifth less memory than with a slice.
	named *[]member
	// size is the number of bytes that they are encoded in.
	size int64
	// invalid means that a string among them, at any depth, can't be encoded.
	invalid bool
}

func (c *contents) members() []member {
	if c.named == nil {
		return nil
	}
	return *c.named
}

type member struct {
	name  string
	value Value
}

// IsZero reports whether the value is absent.
func (v Value) IsZero() bool { return v.kind == absentKind }

// NullValue returns a null value.
func NullValue() Value { return Value{kind: nullKind} }

// String returns a string value. s must be valid UTF-8, or [Schema.Fingerprint] refuses it.
func String(s string) Value { return Value{kind: stringKind, text: s} }

// Int returns an integer value.
func Int(i int64) Value { return Value{kind: intKind, text: strconv.FormatInt(i, 10)} }

// Number reads a number of any size exactly, as it is written in JSON. One without a
// fraction is an int, however it is written: 1, 1.0 and 1e0 are the same. It fails on what
// is not a number or has more than 400 digits when written out.
func Number(text string) (Value, error) {
	digits, scale, err := parseNumber(text)
	if err != nil {
		return Value{}, err
	}
	return numberOf(digits, scale), nil
}

// Bool returns a boolean value.
func Bool(b bool) Value { return Value{kind: boolKind, text: strconv.FormatBool(b)} }

// Bytes returns a value of raw bytes.
func Bytes(b []byte) Value { return Value{kind: bytesKind, text: string(b)} }

// Time returns a time value, ignoring the zone. Do not fingerprint a time that varies between retries.
func Time(t time.Time) Value {
	return Value{kind: timeKind, text: t.UTC().Round(0).Format(time.RFC3339Nano)}
}

// List returns a sequence, in which order and repetition matter.
func List(items ...Value) Value { return sequenceOf(listKind, slices.Clone(items)) }

// Set returns a collection that ignores order and repetition.
func Set(items ...Value) Value { return sequenceOf(setKind, slices.Clone(items)) }

// sequenceOf returns a list or a set, which keeps items.
func sequenceOf(kind valueKind, items []Value) Value {
	if len(items) == 0 {
		return Value{kind: kind}
	}
	within := &contents{items: items, invalid: slices.ContainsFunc(items, Value.invalid)}
	if kind == setKind {
		slices.SortFunc(items, compareEncoded)
		within.items = slices.CompactFunc(items, func(a, b Value) bool { return compareEncoded(a, b) == 0 })
	}
	for _, item := range within.items {
		within.size += countBytes + item.size()
	}
	return Value{kind: kind, contents: within}
}

// Object returns a JSON object.
func Object(members map[string]Value) Value {
	all := make([]member, 0, len(members))
	for name, value := range members {
		all = append(all, member{name, value})
	}
	return objectOf(all)
}

// objectOf returns a JSON object, which keeps members. Their names must differ.
func objectOf(members []member) Value {
	if len(members) == 0 {
		return Value{kind: jsonKind}
	}
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	within := &contents{named: &members}
	for _, one := range members {
		within.size += countBytes + int64(len(one.name)) + one.value.size()
		within.invalid = within.invalid || one.value.invalid()
	}
	return Value{kind: jsonKind, contents: within}
}

// within returns the contents, which are empty for a scalar.
func (v Value) within() *contents {
	if v.contents == nil {
		return &noContents
	}
	return v.contents
}

var noContents contents

// Lookup follows a dotted path through objects, such as "order.total". The result is absent if a member is missing or
// the path crosses a non-object.
func (v Value) Lookup(path string) Value {
	for name := range strings.SplitSeq(path, ".") {
		members := v.within().members()
		at, found := slices.BinarySearchFunc(members, name, func(one member, name string) int { return strings.Compare(one.name, name) })
		if !found {
			return Value{}
		}
		v = members[at].value
	}
	return v
}

// KeyText returns the exact text of a string or integer, for use in a key. Other kinds cannot identify an intent, and
// return an error that names the kind, never the value. Invalid Unicode is returned unchanged, and refused by
// [Key.Canonical].
func (v Value) KeyText() (string, error) {
	switch v.kind {
	case stringKind, intKind:
		return v.written(), nil
	case absentKind:
		return "", errors.New("is missing")
	}
	return "", fmt.Errorf("is of kind %s, which can't name an intent", v.kind)
}

// written returns a scalar's text in canonical form.
func (v Value) written() string {
	if v.zeros == 0 {
		return v.text
	}
	return v.text[:v.zerosAt] + allZeros[:v.zeros] + v.text[v.zerosAt:]
}
