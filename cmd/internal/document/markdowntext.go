package document

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// markdown writes a text within a line.
func (b *book) markdown(text Text) string {
	var w strings.Builder
	for i, span := range text {
		words, address := span.Text, ""
		if span.To != "" {
			address, words = b.link(span)
		}
		words, style := span.typeset(words)
		switch {
		case style == Break:
			words = "<br>"
		case style == Mono:
			words = markCode(words)
		case style == Bold:
			words = bold(markWithin(words), w.String(), text[i+1:].String())
		case i == 0:
			words = mark(words)
		default:
			words = markWithin(words)
		}
		if address != "" {
			words = fmt.Sprintf("[%s](%s)", words, addresses.Replace(address))
		}
		w.WriteString(words)
	}
	return w.String()
}

// bold uses stars where every reader of Markdown takes them for marks: not beside letters.
func bold(words, before, after string) string {
	inner := strings.TrimSpace(words)
	at := strings.Index(words, inner)
	left, right := words[:at], words[at+len(inner):]
	last, _ := utf8.DecodeLastRuneInString("\n" + before + left)
	next, _ := utf8.DecodeRuneInString(right + after + "\n")
	if inner != "" && parts(last) && parts(next) {
		return left + "**" + inner + "**" + right
	}
	return left + "<b>" + inner + "</b>" + right
}

// parts reports whether a letter stands between words. In ASCII, symbols are punctuation to Markdown.
func parts(letter rune) bool {
	return letter != '*' && (unicode.IsSpace(letter) || unicode.IsPunct(letter) || letter < utf8.RuneSelf && unicode.IsSymbol(letter))
}

// markCode writes a name of the program. What backticks can't hold, least of all within a table, is
// written as HTML.
func markCode(text string) string {
	if strings.ContainsAny(text, "`|\n\\$") || strings.TrimSpace(text) != text || text == "" {
		return "<code>" + markWithin(text) + "</code>"
	}
	return "`" + isolated(clean(text), "\u2068", "\u2069") + "`"
}

// addresses are escaped where they would end a link or a cell.
var addresses = strings.NewReplacer("(", "%28", ")", "%29", "|", "%7C", "<", "%3C", ">", "%3E", " ", "%20", `\`, "%5C")

// lineMarks mean something anywhere in a line.
var lineMarks = strings.NewReplacer(
	`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "[", `\[`, "]", `\]`, "|", `\|`, "~", `\~`,
	"<", "&lt;", ">", "&gt;", "\n", "<br>",
)

var (
	// hostMarks are what GitHub and GitLab make links, pictures and mathematics of, after Markdown was read:
	// $x$, @name, ~name, %name, #12, !12, &12, https://…, www.… and :smile:
	hostMarks = regexp.MustCompile(`\$|[@~%][\pL\pN"]|[#!]\pN|&[#\pL\pN]|://|:[a-z0-9_+-]+:|\.`)
	// startMarks mean something at the beginning of a line only.
	startMarks = regexp.MustCompile(`^(?:[-+=#]|[0-9]+[.)])`)
	blanks     = regexp.MustCompile(`[ \t]+`)
)

// mark makes Markdown of a text that begins a line.
func mark(text string) string {
	return startMarks.ReplaceAllStringFunc(strings.TrimLeft(markWithin(text), " "), func(found string) string {
		last := len(found) - 1
		return found[:last] + `\` + found[last:]
	})
}

// markWithin makes Markdown of a text within a line.
func markWithin(text string) string {
	text = blanks.ReplaceAllString(clean(text), " ")
	var w strings.Builder
	for {
		at := hostMarks.FindStringIndex(text)
		if at == nil {
			break
		}
		before, mark := text[:at[0]], text[at[0]:at[0]+1]
		w.WriteString(lineMarks.Replace(before))
		switch {
		case mark == "." && !strings.HasSuffix(strings.ToLower(before), "www"):
			w.WriteString(mark)
		case mark == "&":
			w.WriteString("<span>&amp;</span>")
		default:
			// They look at whole pieces of text, and an element divides these.
			w.WriteString(`<span>\` + mark + "</span>")
		}
		text = text[at[0]+1:]
	}
	w.WriteString(lineMarks.Replace(text))
	return isolated(w.String(), "\u2068", "\u2069")
}

// fence puts code between more backticks than it has.
func fence(language, text string) string {
	text = strings.TrimRight(clean(text), "\n")
	ticks := "```"
	for strings.Contains(text, ticks) {
		ticks += "`"
	}
	return fmt.Sprintf("%s%s\n%s\n%s\n\n", ticks, language, text, ticks)
}
