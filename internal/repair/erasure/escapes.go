package erasure

import (
	"bytes"
	"html"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// unescape removes one level of backslashes, percent signs and HTML entities. What is no escape stays.
func unescape(text []byte) (plain []byte, changed bool) {
	if bytes.IndexByte(text, '\\') < 0 && bytes.IndexByte(text, '%') < 0 && bytes.IndexByte(text, '&') < 0 {
		return text, false
	}
	plain = make([]byte, 0, len(text))
	for len(text) > 0 {
		size := 0
		switch text[0] {
		case '\\':
			plain, size = appendBackslashed(plain, text)
		case '%':
			plain, size = appendByte(plain, text, 1, 2, 16)
		case '&':
			plain, size = appendEntity(plain, text)
		}
		if changed = changed || size > 0; size == 0 {
			plain, size = append(plain, text[0]), 1
		}
		text = text[size:]
	}
	return plain, changed
}

func isDigit(b byte) bool { return '0' <= b && b <= '9' }

func isHex(b byte) bool { return isDigit(b) || 'a' <= lower(b) && lower(b) <= 'f' }

// number reads so many digits from an offset.
func number(text []byte, from, digits, base int) (value rune, ok bool) {
	if len(text) < from+digits || !isHex(text[from]) || !isHex(text[from+1]) {
		return 0, false
	}
	read, err := strconv.ParseInt(string(text[from:from+digits]), base, 32)
	return rune(read), err == nil
}

// appendByte, like the other append functions, returns how many bytes of text the escape has, or 0 if it is none.
func appendByte(plain, text []byte, from, digits, base int) ([]byte, int) {
	if value, ok := number(text, from, digits, base); ok && value <= 0xff {
		return append(plain, byte(value)), from + digits
	}
	return plain, 0
}

// appendBackslashed knows the escapes of JSON, Go, Python and Postgres.
func appendBackslashed(plain, text []byte) ([]byte, int) {
	if len(text) < 2 {
		return plain, 0
	}
	if at := strings.IndexByte(`\/"'abfnrtv`, text[1]); at >= 0 {
		return append(plain, "\\/\"'\a\b\f\n\r\t\v"[at]), 2
	}
	switch text[1] {
	case 'x':
		return appendByte(plain, text, 2, 2, 16)
	case 'U':
		if r, ok := number(text, 2, 8, 16); ok {
			return utf8.AppendRune(plain, r), 10
		}
	case 'u':
		r, ok := number(text, 2, 4, 16)
		if low, paired := number(text, 8, 4, 16); ok && paired && utf16.IsSurrogate(r) && text[6] == '\\' {
			return utf8.AppendRune(plain, utf16.DecodeRune(r, low)), 12
		} else if ok {
			return utf8.AppendRune(plain, r), 6
		}
	}
	return appendByte(plain, text, 1, 3, 8)
}

func appendEntity(plain, text []byte) ([]byte, int) {
	const longest = len("&CounterClockwiseContourIntegral;")
	end := bytes.IndexByte(text[:min(len(text), longest)], ';') + 1
	if end == 0 || bytes.ContainsAny(text[1:end], "&= ") {
		return plain, 0
	}
	entity := string(text[:end])
	if meant := html.UnescapeString(entity); meant != entity {
		return append(plain, meant...), end
	}
	return plain, 0
}

func isQuotedPrintable(text []byte) bool { return bytes.IndexByte(text, '=') >= 0 }

// unquote decodes the quoted-printable of mails. Unlike package mime/quotedprintable it goes on after a mistake.
func unquote(text []byte) []byte {
	plain := make([]byte, 0, len(text))
	for len(text) > 0 {
		size := 0
		switch {
		case text[0] != '=':
		case bytes.HasPrefix(text, []byte("=\r\n")):
			size = 3
		case bytes.HasPrefix(text, []byte("=\n")):
			size = 2
		case len(text) > 2 && text[1] < 'a' && text[2] < 'a': // its digits are capitals
			plain, size = appendByte(plain, text, 1, 2, 16)
		}
		if size == 0 {
			plain, size = append(plain, text[0]), 1
		}
		text = text[size:]
	}
	return plain
}
