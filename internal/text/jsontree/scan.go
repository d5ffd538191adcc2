package jsontree

import (
	"bytes"
	"slices"
)

// scanner checks and indexes a document in one pass, by the grammar of RFC 8259. Like encoding/json, it does not check UTF-8.
type scanner struct {
	document []byte
	at       int32
	spans    []span
}

// whole reports whether the document is one value.
func (s *scanner) whole() bool {
	open, depth := int32(-1), 0 // the innermost open span. Until it is closed, its next is the one around it.
	for {
		if open >= 0 && s.document[s.spans[open].start] == '{' && (s.peek() != '"' || !s.scalar() || !s.skip(':')) {
			return false
		}
		if first := s.peek(); first == '{' || first == '[' {
			if depth++; depth > MaxDepth {
				return false
			}
			open = s.add(span{start: s.at, next: open})
			if s.at++; s.peek() != closing(first) {
				continue
			}
		} else if !s.scalar() {
			return false
		}
		for ; open >= 0 && s.skip(closing(s.document[s.spans[open].start])); depth-- {
			closed := &s.spans[open]
			open, closed.end, closed.next = closed.next, s.at, int32(len(s.spans)) //nolint:gosec // there are fewer spans than bytes
		}
		if open < 0 {
			return s.peek() == 0 && int(s.at) == len(s.document)
		}
		if !s.skip(',') {
			return false
		}
	}
}

// closing returns the bracket for an opening one.
func closing(opening byte) byte { return opening + '}' - '{' }

// add returns the index of a new span. The room for a large document is made once.
func (s *scanner) add(one span) int32 {
	if len(s.spans) == cap(s.spans) {
		most := 2
		for _, before := range []byte(",:[{") {
			most += bytes.Count(s.document[one.start:], []byte{before})
		}
		s.spans = slices.Grow(s.spans, most)
	}
	s.spans = append(s.spans, one)
	return int32(len(s.spans) - 1) //nolint:gosec // there are fewer spans than bytes
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; int(s.at) < len(s.document); s.at++ {
		if c := s.document[s.at]; c > ' ' || c != ' ' && c != '\t' && c != '\r' && c != '\n' {
			return c
		}
	}
	return 0
}

// skip passes a sign if it is next, after any white space.
func (s *scanner) skip(sign byte) bool { return s.peek() == sign && s.take(sign) }

func (s *scanner) take(sign byte) bool {
	is := int(s.at) < len(s.document) && s.document[s.at] == sign
	if is {
		s.at++
	}
	return is
}

// scalar follows peek.
func (s *scanner) scalar() (valid bool) {
	start := s.at
	switch s.peek() {
	case '"':
		valid = s.text()
	case 't':
		valid = s.word("true")
	case 'f':
		valid = s.word("false")
	case 'n':
		valid = s.word("null")
	default:
		valid = s.number()
	}
	s.add(span{start, s.at, int32(len(s.spans) + 1)}) //nolint:gosec // there are fewer spans than bytes
	return valid
}

func (s *scanner) word(word string) bool {
	for i := range len(word) {
		if !s.take(word[i]) {
			return false
		}
	}
	return true
}

func (s *scanner) digits() bool {
	start := s.at
	for int(s.at) < len(s.document) && s.document[s.at]-'0' < 10 {
		s.at++
	}
	return s.at > start
}

func (s *scanner) number() bool {
	if s.take('-'); !s.take('0') && !s.digits() || s.take('.') && !s.digits() {
		return false
	}
	if s.take('e') || s.take('E') {
		_ = s.take('+') || s.take('-')
		return s.digits()
	}
	return true
}

// endsPlainText has the bytes that don't stand for themselves in a string.
var endsPlainText = func() (ends [256]bool) {
	for c := range ends {
		ends[c] = c < ' ' || c == '"' || c == '\\'
	}
	return ends
}()

func (s *scanner) text() bool {
	d := s.document
	for at := int(s.at) + 1; at < len(d); at++ {
		switch c := d[at]; {
		case !endsPlainText[c]:
		case c == '"':
			s.at = int32(at + 1) //nolint:gosec // Parse limits the size
			return true
		case c != '\\', at+1 == len(d):
			return false
		case d[at+1] != 'u':
			if at++; int(d[at]) >= len(unescaped) || unescaped[d[at]] == 0 {
				return false
			}
		case at+5 < len(d) && isHex(d[at+2]) && isHex(d[at+3]) && isHex(d[at+4]) && isHex(d[at+5]):
			at += 5
		default:
			return false
		}
	}
	return false
}

func isHex(c byte) bool { return c-'0' < 10 || (c|0x20)-'a' < 6 }
