package document

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"unicode/utf8"
)

// narrow is how many letters a line holds everywhere, also in a table on a phone.
const narrow = 24

// amounts are numbers with what is counted, which stay together: "5 h 30 min".
var amounts = regexp.MustCompile(`[0-9](?: h [0-9]+)? [\pL%×]`)

// html writes a text within a line.
func (b *book) html(text Text) string {
	var w strings.Builder
	for _, span := range text {
		words, address := span.Text, ""
		if span.To != "" {
			address, words = b.link(span)
		}
		words, style := span.typeset(words)
		words = strings.ReplaceAll(escape(words), "\n", "<br>")
		if style != Mono {
			words = amounts.ReplaceAllStringFunc(words, func(amount string) string { return strings.ReplaceAll(amount, " ", "&nbsp;") })
		}
		if address != "" && utf8.RuneCountInString(words) <= narrow/2 { // "what to do" is one thing to press
			words = strings.ReplaceAll(words, " ", "&nbsp;")
		}
		class := string(span.Tone)
		if style == Mono && utf8.RuneCountInString(span.Text) > narrow {
			class = strings.TrimSpace("long " + class)
		}
		if class != "" {
			class = fmt.Sprintf(" class=%q", class)
		}
		switch {
		case style == Break:
			words = "<br>"
		case style == Bold:
			words = fmt.Sprintf("<b%s>%s</b>", class, words)
		case style == Mono:
			words = fmt.Sprintf("<code%s>%s</code>", class, words)
		case class != "":
			words = fmt.Sprintf("<span%s>%s</span>", class, words)
		}
		if address != "" {
			words = fmt.Sprintf(`<a href="%s">%s</a>`, html.EscapeString(address), words)
		}
		w.WriteString(words)
	}
	return w.String()
}

var (
	// unbreakable are words that may be wider than a narrow column.
	unbreakable = regexp.MustCompile(`[^\s<>&;]{20,}`)
	// joints are where they may be broken: between folders, or else within names.
	joints = []*regexp.Regexp{regexp.MustCompile(`/+`), regexp.MustCompile(`[_.,:=-]+`)}
	// endless are words that have no joints for too long, and may be broken anywhere.
	endless = regexp.MustCompile(`[!-%\x27-:=?-~]{30,}`)
	pieces  = regexp.MustCompile(`.{10}`)
)

// breakable lets a word be broken into lines of about the same length, so that none has only "go:24".
func breakable(word string, joints []*regexp.Regexp) string {
	long := utf8.RuneCountInString(word)
	if long <= narrow || len(joints) == 0 {
		return word
	}
	var w strings.Builder
	each, line := long/((long+narrow-1)/narrow), 0
	for word != "" {
		end := len(word)
		if at := joints[0].FindStringIndex(word); at != nil {
			end = at[1]
		}
		part := utf8.RuneCountInString(word[:end])
		if line > 0 && (line >= each || line+part > narrow) {
			w.WriteString("<wbr>")
			line = 0
		}
		w.WriteString(breakable(word[:end], joints[1:]))
		line += part
		word = word[end:]
	}
	return w.String()
}

// escape makes HTML of text.
func escape(text string) string {
	text = html.EscapeString(clean(text))
	text = unbreakable.ReplaceAllStringFunc(text, func(word string) string { return breakable(word, joints) })
	text = endless.ReplaceAllStringFunc(text, func(word string) string { return pieces.ReplaceAllString(word, "${0}<wbr>") })
	return isolated(text, "<bdi>", "</bdi>")
}

// notes are comments in code, by language.
var notes = map[string]*regexp.Regexp{
	"go": regexp.MustCompile(`(?m)(^|\s)(//.*)$`), "sql": regexp.MustCompile(`(?m)(^|\s)(--.*)$`),
	"yaml": regexp.MustCompile(`(?m)(^|\s)(#.*)$`), "sh": regexp.MustCompile(`(?m)(^|\s)(#.*)$`),
}

// htmlCode is code with its comments in the background.
func htmlCode(code Code) string {
	text := html.EscapeString(strings.TrimRight(clean(code.Text), "\n"))
	if note := notes[code.Language]; note != nil && !leftward.MatchString(text) {
		return note.ReplaceAllString(text, "$1<i>$2</i>")
	}
	return isolated(text, "<bdi>", "</bdi>")
}
