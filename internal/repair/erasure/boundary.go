package erasure

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// standsAlone reports whether text[from:to] is a whole identifier, and not part of a longer one. A short number never
// is: it may as well be an amount, or a part of a time.
func standsAlone(text []byte, from, to int, binary bool) bool {
	const leastDigits = 8
	identifier := text[from:to]
	if len(identifier) < leastDigits && isNumber(identifier) {
		return false
	}
	if binary && from > 0 && announces(text[from-1], to-from) {
		return true
	}
	before, after := linksOf(identifier)
	if bytes.HasPrefix(text[to:], []byte("'")) { // it is quoted
		before = strings.ReplaceAll(before, "'", "")
	}
	return !continuesBefore(text, from, before) && (!continuesAfter(text, to, after) || binary && endsString(text, from, to))
}

func isNumber(text []byte) bool { return len(bytes.Trim(text, "0123456789")) == 0 }

// linksOf returns the marks that make an identifier part of another, if a letter or a digit is beyond them. Other
// identifiers have none: keys are often made of one, a mark and a word.
func linksOf(identifier []byte) (before, after string) {
	switch {
	case bytes.IndexByte(identifier, '@') > 0: // maria.ana@, o'ana@, example.com.au
		return ".-_+'", ".-"
	case isNumber(identifier):
		return ".", "."
	case bytes.IndexByte(identifier, ' ') > 0 && !bytes.ContainsAny(identifier, "0123456789"): // a double name
		return "-", "-"
	}
	return "", ""
}

// joins reports whether a character belongs to the word beside it. Scripts without case often have no spaces either.
func joins(r rune) bool {
	return unicode.IsDigit(r) || unicode.IsLower(r) || unicode.IsUpper(r) || unicode.IsMark(r)
}

func continuesBefore(text []byte, from int, links string) bool {
	first, _ := utf8.DecodeRune(text[from:])
	before, size := utf8.DecodeLastRune(text[:from])
	if strings.ContainsRune(links, before) {
		before, _ = utf8.DecodeLastRune(text[:from-size])
	}
	return joins(first) && joins(before)
}

func continuesAfter(text []byte, to int, links string) bool {
	last, _ := utf8.DecodeLastRune(text[:to])
	after, size := utf8.DecodeRune(text[to:])
	if strings.ContainsRune(links, after) {
		after, _ = utf8.DecodeRune(text[to+size:])
	}
	return joins(last) && joins(after)
}

func isBinary(text []byte) bool {
	return !utf8.Valid(text) || bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' })
}

// announces reports whether a byte is the length of a string in a binary format, where no delimiter follows it.
func announces(prefix byte, length int) bool {
	switch int(prefix) {
	case length: // protobuf, gob, and longer strings in the others
		return true
	case 2 * length: // Avro
		return length < 64
	case 0xa0 + length: // MessagePack
		return length < 32
	case 0x40 + length, 0x60 + length: // CBOR
		return length < 24
	}
	return false
}

// endsString reports whether text[from:to] is the end of a string of up to 255 bytes. Its length is the last byte
// before it that is not printable, or the one after that.
func endsString(text []byte, from, to int) bool {
	for at := from - 1; at >= 0 && to-at <= 256; at-- {
		if text[at] < ' ' || text[at] >= 0x7f {
			return announces(text[at], to-at-1) || at+1 < from && announces(text[at+1], to-at-2)
		}
	}
	return false
}
