package dedup

import (
	"cmp"
	"crypto/sha256"
	"hash"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// A value is encoded so that different values are written differently. After a byte for its kind follows
//
//   - nothing, if it is absent or null;
//   - the length of its text, and the text, for any other scalar;
//   - the number of items, and each one's size and encoding, for a list or a set;
//   - the number of members, and each one's length of name, name and encoding, for a JSON object.
//
// Invariant: stored fingerprints are digests of this encoding, so it never changes. It can be 70 times as long as the
// JSON that it was read from, so it is never held in memory.

// countBytes is the size of a length or number, as appendCount writes it.
const countBytes = 8

// size is the length of the value's encoding, in bytes.
func (v Value) size() int64 {
	if v.kind == absentKind || v.kind == nullKind {
		return 1
	}
	return 1 + countBytes + int64(len(v.text)) + int64(v.zeros) + v.within().size
}

// count is the length or number that follows the kind.
func (v Value) count() int {
	return len(v.text) + int(v.zeros) + len(v.within().items) + len(v.within().members())
}

// invalid reports whether the value is or holds a string that can't be encoded.
func (v Value) invalid() bool {
	return v.kind == stringKind && !v.halves && !utf8.ValidString(v.text) || v.within().invalid
}

// compareEncoded orders values as the bytes of their encodings do.
func compareEncoded(a, b Value) int {
	if order := cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.count(), b.count())); order != 0 {
		return order
	}
	switch a.kind {
	case listKind, setKind:
		return slices.CompareFunc(a.within().items, b.within().items, func(a, b Value) int {
			if a.size() != b.size() {
				return cmp.Compare(a.size(), b.size())
			}
			return compareEncoded(a, b)
		})
	case jsonKind:
		return slices.CompareFunc(a.within().members(), b.within().members(), func(a, b member) int {
			if order := cmp.Or(cmp.Compare(len(a.name), len(b.name)), strings.Compare(a.name, b.name)); order != 0 {
				return order
			}
			return compareEncoded(a.value, b.value)
		})
	}
	if a.zeros == b.zeros && a.zerosAt == b.zerosAt {
		return strings.Compare(a.text, b.text)
	}
	var first, second [maxDigits + len("-0.")]byte // these are numbers
	return slices.Compare(a.appendWritten(first[:0]), b.appendWritten(second[:0]))
}

func (v Value) appendWritten(into []byte) []byte {
	return append(append(append(into, v.text[:v.zerosAt]...), allZeros[:v.zeros]...), v.text[v.zerosAt:]...)
}

// encoder writes into a hash, through a small buffer.
type encoder struct {
	sum    hash.Hash
	buffer []byte
}

// encoders have SHA-256. A fingerprint is made several times for each message.
var encoders = sync.Pool{New: func() any { return &encoder{sum: sha256.New(), buffer: make([]byte, 0, 256)} }}

// flushBytes is how much the buffer collects before it is hashed.
const flushBytes = 4 << 10

func (e *encoder) flush() {
	e.sum.Write(e.buffer)
	e.buffer = e.buffer[:0]
}

// part writes a text after its length, as appendPart does.
func (e *encoder) part(text string) {
	e.buffer = appendCount(e.buffer, int64(len(text)))
	for len(text) > flushBytes {
		e.buffer, text = append(e.buffer, text[:flushBytes]...), text[flushBytes:]
		e.flush()
	}
	e.buffer = append(e.buffer, text...)
}

// sized writes a value after its size.
func (e *encoder) sized(v Value) {
	e.buffer = appendCount(e.buffer, v.size())
	e.value(v)
}

func (e *encoder) value(v Value) {
	if len(e.buffer) >= flushBytes {
		e.flush()
	}
	e.buffer = append(e.buffer, byte(v.kind))
	switch v.kind {
	case absentKind, nullKind:
	case listKind, setKind, jsonKind:
		e.buffer = appendCount(e.buffer, int64(v.count()))
		for _, item := range v.within().items {
			e.sized(item)
		}
		for _, one := range v.within().members() {
			e.part(one.name)
			e.value(one.value)
		}
	case intKind, decimalKind:
		e.buffer = v.appendWritten(appendCount(e.buffer, int64(v.count())))
	default:
		e.part(v.text)
	}
}
