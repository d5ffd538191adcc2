package drawing

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Mermaid returns the drawing as a flowchart or a stateDiagram-v2, for Markdown pages that draw it.
func (d Drawing) Mermaid() string {
	if !d.States {
		return fmt.Sprintf("---\ntitle: %s\n---\nflowchart TD\n%s", strconv.QuoteToASCII(d.Title), d.chart(flowPlace, `%s -->|"%[3]s"| %[2]s`))
	}
	ways := d.chart(statePlace, "%s --> %s : %s")
	if len(d.Notes) == 0 {
		return fmt.Sprintf("---\ntitle: %s\n---\nstateDiagram-v2\n%s", strconv.QuoteToASCII(d.Title), ways)
	}
	// Notes would push the places apart, so each are in a state of their own.
	return fmt.Sprintf(`stateDiagram-v2
    state "%s" as drawn {
%s    }
    state "%s" as noted {
        direction LR
%s    }
`, plain(d.Title), indent(ways), plain(d.Noted), indent(d.said()))
}

// chart has a line for each place and each way.
func (d Drawing) chart(place func(Place) string, labelled string) string {
	var b strings.Builder
	for _, one := range d.Places {
		b.WriteString(place(one))
	}
	for _, one := range d.Ways {
		from := one.From
		if d.States && d.place(from).Kind == Start {
			from = "[*]"
		}
		if one.Label == "" {
			fmt.Fprintf(&b, "    %s --> %s\n", from, one.To)
		} else {
			fmt.Fprintf(&b, "    "+labelled+"\n", from, one.To, plain(one.Label))
		}
	}
	return b.String()
}

// said has the words of notes. Mermaid does not break them.
func (d Drawing) said() string {
	const wide = 420
	var b strings.Builder
	for _, one := range d.Notes {
		fmt.Fprintf(&b, "    state \"%s\" as %s\n", plain(one.Name), one.ID)
		for _, line := range one.Lines {
			for _, part := range wrap(line, wide) {
				fmt.Fprintf(&b, "    %s : %s\n", one.ID, plain(part))
			}
		}
	}
	return b.String()
}

func indent(lines string) string {
	return strings.ReplaceAll("\n"+strings.TrimSuffix(lines, "\n"), "\n", "\n    ")[1:] + "\n"
}

func flowPlace(p Place) string {
	shape := map[Kind]string{Box: `["%s"]`, Question: `{"%s"}`, End: `(["%s"])`, Start: `(["%s"])`}[p.Kind]
	return fmt.Sprintf("    %s"+shape+"\n", p.ID, plain(p.Text))
}

func statePlace(p Place) string {
	if p.Kind == Start {
		return ""
	}
	return fmt.Sprintf("    state \"%s\" as %s\n", plain(p.Text), p.ID)
}

// direction is taken for a setting wherever it is in a line: see ".*direction" in
// https://github.com/mermaid-js/mermaid/blob/develop/packages/mermaid/src/diagrams/flowchart/parser/flow.jison
var direction = regexp.MustCompile(`(?i)(direction) `)

// plain escapes characters that Mermaid or Markdown could read as markup, as numeric entities:
// https://mermaid.js.org/syntax/flowchart.html#entity-codes-to-escape-characters
func plain(text string) string {
	var b strings.Builder
	letters := []rune(strings.Join(strings.Fields(text), " "))
	at := func(i int) rune {
		if i < 0 || i >= len(letters) {
			return ' '
		}
		return letters[i]
	}
	word := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) }
	for i, r := range letters {
		before, after := at(i-1), at(i+1)
		switch {
		case word(r), r == ' ', strings.ContainsRune(",()'’“”?!…→←", r),
			r == '_' && word(before) && word(after), strings.ContainsRune(".-/", r) && (word(before) || word(after)) && after != ' ':
			b.WriteRune(r)
		case r == '.' && !unicode.IsDigit(before): // else it would number a list
			b.WriteRune(r)
		default:
			fmt.Fprintf(&b, "#%d;", r)
		}
	}
	return direction.ReplaceAllString(b.String(), "$1#32;")
}
