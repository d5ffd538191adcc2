package chapters

import (
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

const day = 24 * time.Hour

// span says how long something is.
func span(length time.Duration) string { return design.Lasting(length) }

// plain returns text without interpreting markup.
func plain(text string) document.Text { return document.Textf("%s", text) }

// mono is a name in the program.
func mono(name string) document.Text { return document.Textf("`%s`", name) }

// join puts something between texts.
func join(texts []document.Text, between string) document.Text {
	var joined document.Text
	for i, one := range texts {
		if i > 0 {
			joined = append(joined, document.Textf("%s", between)...)
		}
		joined = append(joined, one...)
	}
	return joined
}

// lines puts each text on a line.
func lines(texts ...document.Text) document.Text {
	var joined document.Text
	for _, one := range texts {
		if len(one) == 0 {
			continue
		}
		if len(joined) > 0 {
			joined = append(joined, document.Span{Style: document.Break})
		}
		joined = append(joined, one...)
	}
	return joined
}

// all is a list in a sentence: "a, b and c".
func all(texts []document.Text) document.Text {
	last := len(texts) - 1
	if last < 1 {
		return join(texts, "")
	}
	return document.Textf("%s and %s", join(texts[:last], ", "), texts[last])
}

// either is a choice in a sentence: "a, b or c".
func either(texts []document.Text) document.Text {
	last := len(texts) - 1
	if last < 1 {
		return join(texts, "")
	}
	return document.Textf("%s or %s", join(texts[:last], ", "), texts[last])
}

// names are those of actions, as in a table.
func names(actions []design.Action) document.Text {
	return join(nameEach(actions), ", ")
}

func nameEach(actions []design.Action) []document.Text {
	named := make([]document.Text, len(actions))
	for i, one := range actions {
		named[i] = mono(one.Name)
	}
	return named
}

// most is how many names a sentence has.
const most = 6

// called names actions in a sentence, and only counts those that are too many for it.
func called(actions []design.Action) document.Text {
	if len(actions) <= most {
		return all(nameEach(actions))
	}
	return all(append(nameEach(actions[:most-1]), document.Textf("%d others", len(actions)-most+1)))
}

// upper begins a sentence with a capital.
func upper(text document.Text) document.Text {
	if len(text) == 0 || text[0].Style == document.Mono || text[0].Text == "" {
		return text
	}
	upper := append(document.Text(nil), text...)
	first, size := utf8.DecodeRuneInString(upper[0].Text)
	upper[0].Text = string(unicode.ToUpper(first)) + upper[0].Text[size:]
	return upper
}

// verb returns the singular or plural form for count.
func verb(count int, one, several string) string {
	if count == 1 {
		return one
	}
	return several
}
