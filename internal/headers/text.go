package headers

import (
	"strings"
	"unicode/utf8"
)

// IsPlain reports whether the outbox stores a text as it is: UTF-8 without control characters.
func IsPlain(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}
