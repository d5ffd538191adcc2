package files

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// plain makes user text safe for a one-line comment, by removing control and bidirectional formatting characters.
func plain(text string) string {
	text = strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r), unicode.IsControl(r), r == '\u2028', r == '\u2029':
			return ' '
		case r == '\ufeff', unicode.Is(unicode.Bidi_Control, r):
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, "\ufffd"))
	text = strings.Join(strings.Fields(text), " ")
	return strings.ReplaceAll(text, "+build", "+ build") // go vet takes it for a build constraint
}

// width is where comments end.
const width = 110

// comment writes text as lines that begin with mark, and nothing for no text.
func comment(mark, text string) string {
	var lines strings.Builder
	length := 0
	for _, word := range strings.Fields(plain(text)) {
		if size := utf8.RuneCountInString(word); length == 0 || length+1+size > width {
			if length > 0 {
				lines.WriteByte('\n')
			}
			lines.WriteString(mark)
			length = len(mark)
		}
		lines.WriteString(" " + word)
		length += 1 + utf8.RuneCountInString(word)
	}
	if length > 0 {
		lines.WriteByte('\n')
	}
	return lines.String()
}

// sentence ends a text with a full stop and begins it with a capital, if there is any.
func sentence(text string) string {
	text = strings.TrimRight(plain(text), ".")
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}

// literal is a string of Go, or of JSON paths and payloads that are easier to read without escapes.
func literal(text string) string {
	if strings.Contains(text, `"`) && strconv.CanBackquote(text) {
		return "`" + text + "`"
	}
	return strconv.Quote(text)
}

// duration is a length of time in Go.
func duration(length time.Duration) string {
	for _, unit := range []struct {
		is   time.Duration
		name string
	}{{24 * time.Hour, "24 * time.Hour"}, {time.Hour, "time.Hour"}, {time.Minute, "time.Minute"}, {time.Second, "time.Second"}, {time.Millisecond, "time.Millisecond"}} {
		switch count := length / unit.is; {
		case length%unit.is != 0 || count == 0:
		case count == 1:
			return unit.name
		default:
			return fmt.Sprintf("%d * %s", count, unit.name)
		}
	}
	return fmt.Sprintf("%d", length)
}

// names gives each thing an identifier of its own.
type names map[string]bool

// exported turns any text into an exported Go identifier, such as "OrdersV2" for "orders/v2". The result clashes with
// no keyword, package or variable of the generated files.
func (n names) exported(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	var made strings.Builder
	for _, word := range words {
		letters := []rune(word)
		if word == strings.ToUpper(word) && len(words) > 1 { // POST /gifts
			letters = []rune(strings.ToLower(word))
		}
		made.WriteRune(unicode.ToUpper(letters[0]))
		made.WriteString(string(letters[1:]))
	}
	name := made.String()
	if name == "" || !unicode.IsUpper([]rune(name)[0]) { // a digit, or a letter of a script without capitals
		name = "Action" + name
	}
	return n.own(name)
}

// own is the name, or the first after it that is free.
func (n names) own(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// packageName makes one of what a system is called.
func packageName(text string) string {
	name := strings.Map(func(r rune) rune {
		if r = unicode.ToLower(r); r < 'a' || r > 'z' {
			return -1
		}
		return r
	}, text)
	if name == "" || reserved[name] {
		return "once" + name
	}
	return name
}
