package document

import (
	"regexp"
	"strings"
	"unicode"
)

// clean returns text without what acts on its surroundings: control characters are shown as U+FFFD, and
// those that turn the direction of letters are left out, since [isolated] does that.
func clean(text string) string {
	text = strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\r\n", "\n")
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t':
			return r
		case r == '\r' || r == '\u2028' || r == '\u2029':
			return '\n'
		case r >= '\u202A' && r <= '\u202E' || r >= '\u2066' && r <= '\u2069' || r == '\uFEFF':
			return -1
		case unicode.IsControl(r):
			return '\uFFFD'
		}
		return r
	}, text)
}

// leftward are letters that are read from the right, with what is between them.
var leftward = regexp.MustCompile(`[` + rightToLeft + `](?:[^\n]*[` + rightToLeft + `])?`)

const rightToLeft = `\x{0590}-\x{08FF}\x{200F}\x{FB1D}-\x{FDFF}\x{FE70}-\x{FEFE}\x{10800}-\x{10FFF}\x{1E800}-\x{1EFFF}`

// isolated puts marks around what is read from the right, so that it doesn't move what follows.
func isolated(text, open, end string) string {
	return leftward.ReplaceAllString(text, open+"${0}"+end)
}
