package document

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Style is how a [Span] looks.
type Style int

// The styles.
const (
	Plain Style = iota
	Bold
	Mono  // code, a name of the program
	Break // a new line; it has no text
)

// Tone is the meaning of a [Span]'s colour.
type Tone string

// The tones.
const (
	Bad   Tone = "bad"   // costs money
	Risky Tone = "risky" // costs data
	Soft  Tone = "soft"
	Good  Tone = "good"
)

// Span is a piece of text in one style. Its text is written as it is, whatever it holds.
type Span struct {
	Text  string
	Style Style
	Tone  Tone
	// To is the link target: "#" and the anchor of a [Section] or [Heading], or an https URL. A link without text shows
	// its target's number, or else its title.
	To string
}

// Text is a line of text.
type Text []Span

// String is the text without its styles.
func (t Text) String() string {
	var b strings.Builder
	for _, one := range t {
		if one.Style == Break {
			b.WriteByte('\n')
		}
		b.WriteString(one.Text)
	}
	return b.String()
}

// apostrophes are those that people type, within words.
var apostrophes = regexp.MustCompile(`(\pL)'(\pL)`)

// typeset returns the words of a span, and its style, as they are printed: with ’ for what people type, and
// without a bold full stop after a name.
func (s Span) typeset(words string) (string, Style) {
	switch {
	case s.Style == Mono:
		return words, Mono
	case s.Style == Bold && !strings.ContainsFunc(words, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) }):
		return words, Plain
	}
	return apostrophes.ReplaceAllString(words, "$1’$2"), s.Style
}

// lines parts a text where new lines begin.
func (t Text) lines() []Text {
	lines, from := []Text(nil), 0
	for i, one := range t {
		if one.Style == Break {
			lines, from = append(lines, t[from:i]), i+1
		}
	}
	return append(lines, t[from:])
}

// Toned returns the text in a colour.
func (t Text) Toned(tone Tone) Text {
	toned := make(Text, len(t))
	for i, one := range t {
		one.Tone = tone
		toned[i] = one
	}
	return toned
}

// marks are what a format may hold: `code`, **bold**, [words](#anchor), [](#anchor), a line break, and verbs.
var marks = regexp.MustCompile("`[^`]+`|\\*\\*[^*]+\\*\\*|\\[[^\\]]*\\]\\([^)]+\\)|\n")

var verb = regexp.MustCompile(`%[-+#0-9.]*[a-zA-Z]`)

// Textf formats a Text. The format may contain `code`, **bold**, [words](#anchor) and line breaks. Arguments are never
// interpreted as markup, but a [Text] keeps its styles. A % without a letter after it is literal.
func Textf(format string, args ...any) Text {
	var made Text
	add := func(piece string, like Span) {
		for piece != "" {
			at := verb.FindStringIndex(piece)
			if at == nil {
				at = []int{len(piece), len(piece)}
			}
			made = made.append(like, piece[:at[0]])
			if at[0] < at[1] && len(args) > 0 {
				if text, is := args[0].(Text); is {
					made = append(made, text...)
				} else {
					made = made.append(like, fmt.Sprintf(piece[at[0]:at[1]], args[0]))
				}
				args = args[1:]
			}
			piece = piece[at[1]:]
		}
	}
	for format != "" {
		at := marks.FindStringIndex(format)
		if at == nil {
			at = []int{len(format), len(format)}
		}
		add(format[:at[0]], Span{})
		switch mark := format[at[0]:at[1]]; {
		case mark == "":
		case mark == "\n":
			made = append(made, Span{Style: Break})
		case mark[0] == '`':
			add(strings.Trim(mark, "`"), Span{Style: Mono})
		case mark[0] == '*':
			add(strings.Trim(mark, "*"), Span{Style: Bold})
		default:
			words, to, _ := strings.Cut(mark[1:len(mark)-1], "](")
			if words == "" {
				made = append(made, Span{To: to})
			}
			add(words, Span{To: to})
		}
		format = format[at[1]:]
	}
	return made
}

// append adds text in the style of like, extending the last span if its style is the same.
func (t Text) append(like Span, text string) Text {
	if text == "" {
		return t
	}
	if last := len(t) - 1; last >= 0 {
		if same := (Span{t[last].Text, like.Style, like.Tone, like.To}); same == t[last] && like.Style != Break {
			t[last].Text += text
			return t
		}
	}
	like.Text = text
	return append(t, like)
}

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
