// Package visible shows the characters that a terminal or a browser would obey, instead of passing them on.
package visible

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// Hides reports whether a character controls its reader or the text around it, as ESC, U+009B and U+202E do. Tabs and
// line ends don't, nor do the joiners that Persian and emoji are spelled with.
func Hides(r rune) bool {
	switch r {
	case '\t', '\n', '\r', '\u200c', '\u200d':
		return false
	}
	return unicode.IsControl(r) || r > unicode.MaxASCII && unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Text writes each character that [Hides] as in \u202e, and each byte that is not UTF-8 as in \xff.
func Text(text string) string {
	var shown []byte
	done := 0
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRuneInString(text[at:])
		switch {
		case r == utf8.RuneError && size == 1:
			shown, done = fmt.Appendf(append(shown, text[done:at]...), `\x%02x`, text[at]), at+size
		case Hides(r) && r > 0xffff:
			shown, done = fmt.Appendf(append(shown, text[done:at]...), `\U%08x`, r), at+size
		case Hides(r):
			shown, done = fmt.Appendf(append(shown, text[done:at]...), `\u%04x`, r), at+size
		}
		at += size
	}
	if done == 0 {
		return text
	}
	return string(shown) + text[done:]
}
